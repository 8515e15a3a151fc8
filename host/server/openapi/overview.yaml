# The state of everything that the caller may see.
paths:
  /v3/admin/muster/overview:
    get:
      tags: [Overview]
      summary: 'Problems, the worst incident and totals'
      description: Open to every caller who may list namespaces. Each part is filtered by the permissions of the caller. Works without a quorum.
      parameters:
        - {name: namespaceId, in: query, description: Restricts services and configurations; all namespaces if omitted, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {$ref: '#/components/schemas/Overview'}}}}}}}
components:
  schemas:
    Overview:
      type: object
      required: [time, problems, problemCount, incident, services, configs, cluster]
      properties:
        time: {type: integer}
        problems: {type: array, items: {$ref: '#/components/schemas/Problem'}, description: Worst first; at most 100}
        problemCount: {type: integer, description: Including those that are not listed}
        incident: {oneOf: [{$ref: '#/components/schemas/Incident'}, {type: 'null'}], description: Details of the first ServiceProblem}
        services:
          oneOf: [{$ref: '#/components/schemas/ServiceTotals'}, {type: 'null'}]
          description: Null without the permission to read any service
        configs:
          type: [object, 'null']
          description: Null without the permission to read any configuration
          required: [total, staleListeners]
          properties: {total: {type: integer}, staleListeners: {type: integer}}
        cluster: {oneOf: [{$ref: '#/components/schemas/ClusterTotals'}, {type: 'null'}], description: Null without the permission to read members}
        missingMembers: {type: array, items: {$ref: '#/components/schemas/MissingMember'}, description: Present only if the result is incomplete}
    ServiceTotals:
      type: object
      required: [total, healthy, degraded, down, instances, unhealthyInstances, disabledInstances]
      properties:
        total: {type: integer}
        healthy: {type: integer, description: Services without instances are not counted}
        degraded: {type: integer}
        down: {type: integer, description: Including empty services that have subscribers}
        instances: {type: integer}
        unhealthyInstances: {type: integer, description: Enabled and unhealthy}
        disabledInstances: {type: integer}
    ClusterTotals:
      type: object
      required: [members, membersUp, leader, quorum, connections, pushesPerSecond, series]
      properties:
        members: {type: integer}
        membersUp: {type: integer}
        leader: {type: [string, 'null']}
        quorum: {$ref: '#/components/schemas/Quorum'}
        connections: {type: integer, description: gRPC clients}
        pushesPerSecond: {type: number}
        series:
          type: array
          items:
            type: object
            required: [time, instances, connections]
            properties: {time: {type: integer}, instances: {type: integer}, connections: {type: integer}}
          description: 'Of all namespaces; every 30 s for the last 30 minutes, oldest first'
    Problem:
      oneOf:
        - {$ref: '#/components/schemas/ServiceProblem'}
        - {$ref: '#/components/schemas/QuorumProblem'}
        - {$ref: '#/components/schemas/MemberProblem'}
        - {$ref: '#/components/schemas/PluginProblem'}
        - {$ref: '#/components/schemas/ConfigProblem'}
    Severity: {type: string, enum: [critical, warning]}
    ServiceProblem:
      type: object
      description: 'service-down: no enabled instance is healthy. service-protected: some are, and the protection threshold is reached. service-degraded: some are unhealthy. service-empty: it has subscribers but no enabled instance. service-no-primary, service-multiple-primaries: it declares a single primary'
      required: [code, severity, since, service]
      properties:
        code: {type: string, enum: [service-down, service-protected, service-multiple-primaries, service-no-primary, service-degraded, service-empty]}
        severity: {$ref: '#/components/schemas/Severity'}
        since: {type: [integer, 'null']}
        service: {$ref: '#/components/schemas/ServiceSummary'}
    QuorumProblem:
      type: object
      required: [code, severity, since, quorum]
      properties:
        code: {type: string, enum: [no-quorum]}
        severity: {$ref: '#/components/schemas/Severity'}
        since: {type: [integer, 'null']}
        quorum: {$ref: '#/components/schemas/Quorum'}
    MemberProblem:
      type: object
      required: [code, severity, since, member, value, detail, advice]
      properties:
        code:
          type: string
          enum: [member-down, member-not-ready, member-lagging, member-unlisted, data-corrupt, writes-failing, disk-low, commands-quarantined, lookup-failing,
            member-stale, member-unknown, member-not-voter, groups-differ, data-file-missing, certificate-expired, certificate-expiring,
            member-list-differs, member-unreachable, voters-differ, member-behind, instances-differ, last-known-differ, clock-differs,
            plugins-differ, settings-differ, member-not-compared, reload-failed]
        severity: {$ref: '#/components/schemas/Severity'}
        since: {type: [integer, 'null']}
        member: {type: string}
        value:
          type: [integer, 'null']
          description: 'Entries behind (member-lagging), free bytes (disk-low), commands (commands-quarantined) or consecutive failures (lookup-failing)'
        detail: {type: [string, 'null'], description: 'The cause as the member reports it, in English'}
        advice: {type: string, description: 'How to fix it, in English'}
    PluginProblem:
      type: object
      required: [code, severity, since, plugin, members, detail]
      properties:
        code: {type: string, enum: [plugin-quarantined, plugin-failing, rollout-paused]}
        severity: {$ref: '#/components/schemas/Severity'}
        since: {type: [integer, 'null']}
        plugin: {type: string}
        members: {type: array, items: {type: string}, description: Those that report it; empty for rollout-paused}
        detail: {type: [string, 'null'], description: 'The cause as a member reports it, in English'}
    ConfigProblem:
      type: object
      description: Listeners that have had outdated content for more than 10 s
      required: [code, severity, since, namespaceId, groupName, dataId, listeners]
      properties:
        code: {type: string, enum: [config-stale]}
        severity: {$ref: '#/components/schemas/Severity'}
        since: {type: [integer, 'null']}
        namespaceId: {type: string}
        groupName: {type: string}
        dataId: {type: string}
        listeners: {type: integer}
    ClusterHealth:
      type: object
      description: What `muster status` shows. It follows from the same rules as the problems of the overview
      required: [well, agreed, findings, warnings, warningCount, members]
      properties:
        well: {type: boolean, description: Whether there are no findings}
        agreed: {type: boolean, description: 'Whether, in addition, all members were compared and none has a lasting difference'}
        findings: {type: array, items: {$ref: '#/components/schemas/Finding'}, description: Problems of the cluster; worst first}
        warnings:
          type: array
          items: {$ref: '#/components/schemas/Finding'}
          description: What is normal during a rolling change, then at most 100 other warnings, such as the problems of services
        warningCount: {type: integer, description: Including those that are not listed}
        members: {type: array, items: {type: object, additionalProperties: true}}
    Finding:
      type: object
      required: [code, what, do]
      properties:
        code: {type: string, description: 'The code of a Problem, or services-unknown'}
        what: {type: string}
        do: {type: string, description: How to fix it}
    Incident:
      type: object
      required: [service, protectThreshold, since, instances, subscribers, applications]
      properties:
        service: {$ref: '#/components/schemas/ServiceSummary'}
        protectThreshold: {type: number}
        since: {type: [integer, 'null']}
        instances:
          type: array
          items:
            type: object
            required: [ip, port, clusterName, cause]
            properties:
              ip: {type: string}
              port: {type: integer}
              clusterName: {type: string}
              cause: {oneOf: [{$ref: '#/components/schemas/InstanceCause'}, {type: 'null'}]}
          description: Enabled and unhealthy; at most 100
        subscribers: {type: integer}
        applications:
          type: array
          items:
            type: object
            required: [name, subscribers]
            properties: {name: {type: string, description: Empty if the client reports none}, subscribers: {type: integer}}
          description: Most subscribers first; at most 20
