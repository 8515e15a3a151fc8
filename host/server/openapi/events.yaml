paths:
  /v3/admin/muster/events:
    get:
      operationId: streamEvents
      tags: [events]
      summary: Stream events
      description: |
        Server-sent events, limited to what the caller may read. The stream ends when the login ends or the node stops.

        | `event:` | `data:` | meaning |
        |---|---|---|
        | `ready` | `{}` | first message; with `Last-Event-ID`, the missed events follow |
        | `reset` | `{}` | events were missed, or the caller's permissions changed: read everything again |
        | none (`message`) | `Event` | something changed |
        | `ping` | `{}` | sent after 15 s of silence |

        At most 100 events are sent every 250 ms. A larger burst is merged: `count` is then above 1, and the fields in
        which the events differ are absent, so an event without `serviceName` concerns any service.
      parameters:
        - {name: Last-Event-ID, in: header, schema: {type: string}, description: The last id received. An id of another member or an earlier run gives `reset`.}
        - {name: lastEventId, in: query, schema: {type: string}, description: 'Like the header, which takes precedence.'}
      responses:
        '200':
          description: The stream.
          content: {text/event-stream: {schema: {$ref: '#/components/schemas/Event'}}}
        '503': {description: Too many streams are open on this node or from this address.}
  /v3/admin/muster/events/recent:
    get:
      operationId: listRecentEvents
      tags: [events]
      summary: List recent events
      description: |
        The latest events since this node started that the caller may read, newest first. Events of one kind and service
        within 10 s are merged. `instance.added`, `instance.removed`, `member.changed` and `plugin.changed` are not retained.
      parameters:
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 50}}
        - {name: namespaceId, in: query, schema: {type: string}, description: Omits the events of other namespaces.}
      responses:
        '200':
          description: The events.
          content:
            application/json:
              schema:
                type: object
                required: [code, message, data]
                properties:
                  code: {type: integer}
                  message: {type: string}
                  data:
                    type: object
                    required: [items]
                    properties: {items: {type: array, items: {$ref: '#/components/schemas/Event'}}}
  /v3/admin/muster/history/instances:
    get:
      operationId: getInstanceHistory
      tags: [events]
      summary: Health history of a service and its instances
      parameters:
        - {name: namespaceId, in: query, schema: {type: string, default: public}}
        - {name: groupName, in: query, schema: {type: string, default: DEFAULT_GROUP}}
        - {name: serviceName, in: query, required: true, schema: {type: string}}
        - {name: ip, in: query, schema: {type: string}, description: Only the instances and transitions with this address.}
        - {name: port, in: query, schema: {type: integer}, description: Only those with this port.}
        - {name: offset, in: query, schema: {type: integer, minimum: 0, default: 0}, description: 'Instances are sorted by address, port and cluster.'}
        - {name: limit, in: query, schema: {type: integer, minimum: 0, maximum: 10000, default: 1000}}
      responses:
        '200':
          description: The history. That of an unknown service is unknown throughout.
          content:
            application/json:
              schema:
                type: object
                required: [code, message, data]
                properties:
                  code: {type: integer}
                  message: {type: string}
                  data:
                    type: object
                    required: [window, service, total, instances, transitions]
                    properties:
                      window: {$ref: '#/components/schemas/HistoryWindow'}
                      service: {$ref: '#/components/schemas/HealthStrip'}
                      total: {type: integer, description: Number of matching instances.}
                      instances:
                        type: array
                        items:
                          type: object
                          required: [ip, port, clusterName, strip]
                          properties:
                            ip: {type: string}
                            port: {type: integer}
                            clusterName: {type: string}
                            strip: {$ref: '#/components/schemas/HealthStrip'}
                      transitions: {type: array, description: Newest first; at most 500., items: {$ref: '#/components/schemas/HealthTransition'}}
  /v3/admin/muster/history/services:
    get:
      operationId: getServiceHistory
      tags: [events]
      summary: Health history of several services
      description: Without `service`, returns the services whose health changed in the last 24 hours, the latest change first.
      parameters:
        - {name: service, in: query, explode: true, schema: {type: array, maxItems: 200, items: {type: string}}, description: '`NAMESPACE@@GROUP@@NAME`. Services that the caller may not read are omitted.'}
        - {name: namespaceId, in: query, schema: {type: string}, description: Without `service`; the default is all namespaces.}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 200, default: 20}, description: Without `service`.}
        - {name: transitions, in: query, schema: {type: integer, minimum: 0, maximum: 50, default: 10}, description: Maximum number of transitions per service.}
      responses:
        '200':
          description: The history.
          content:
            application/json:
              schema:
                type: object
                required: [code, message, data]
                properties:
                  code: {type: integer}
                  message: {type: string}
                  data:
                    type: object
                    required: [window, items]
                    properties:
                      window: {$ref: '#/components/schemas/HistoryWindow'}
                      items:
                        type: array
                        items:
                          type: object
                          required: [namespaceId, groupName, serviceName, healthy, total, strip, transitions]
                          properties:
                            namespaceId: {type: string}
                            groupName: {type: string}
                            serviceName: {type: string}
                            healthy: {type: integer, description: Enabled instances that are healthy.}
                            total: {type: integer, description: Enabled instances.}
                            strip: {$ref: '#/components/schemas/HealthStrip'}
                            transitions: {type: array, description: Newest first., items: {$ref: '#/components/schemas/HealthTransition'}}
  /v3/admin/muster/history/members:
    get:
      operationId: getMemberHistory
      tags: [events]
      summary: Health history of the members, as this node saw them
      responses:
        '200':
          description: The history.
          content:
            application/json:
              schema:
                type: object
                required: [code, message, data]
                properties:
                  code: {type: integer}
                  message: {type: string}
                  data:
                    type: object
                    required: [window, items]
                    properties:
                      window: {$ref: '#/components/schemas/HistoryWindow'}
                      items:
                        type: array
                        items:
                          type: object
                          required: [address, strip, transitions]
                          properties:
                            address: {type: string}
                            strip: {$ref: '#/components/schemas/HealthStrip'}
                            transitions:
                              type: array
                              description: Newest first; at most 100.
                              items:
                                type: object
                                required: [at, state]
                                properties:
                                  at: {type: integer}
                                  state: {$ref: '#/components/schemas/HealthState'}
components:
  schemas:
    EventKind:
      type: string
      enum: [instance.unhealthy, instance.healthy, instance.added, instance.removed, instance.metadata, instance.changed,
        service.down, service.up, service.no-primary, service.multiple-primaries, service.single-primary,
        service.changed, member.down, member.up, member.changed, member.diverged, member.converged,
        rollout.paused, rollout.activated, rollout.rolled-back, plugin.changed,
        config.published, config.deleted, namespace.changed, access.changed]
    HealthCause:
      type: string
      description: '`connection`: a gRPC connection ended without a deregistration. `request`: a registration, deregistration or update.'
      enum: [check, heartbeat, connection, request]
    Event:
      type: object
      required: [at, kind, count]
      properties:
        at: {type: integer, description: When this node saw it; the latest time if events were merged.}
        kind: {$ref: '#/components/schemas/EventKind'}
        count: {type: integer, description: Number of merged events.}
        namespaceId: {type: string, description: 'Instances, services, configurations and namespaces.'}
        groupName: {type: string}
        serviceName: {type: string}
        ip: {type: string}
        port: {type: integer}
        clusterName: {type: string}
        healthy: {type: integer, description: Enabled instances of the service that are healthy afterwards.}
        total: {type: integer, description: Enabled instances of the service afterwards.}
        cause: {$ref: '#/components/schemas/HealthCause'}
        code: {type: string, description: 'The code of a check (`http.status`) or of a rollback, or the topic of a difference between members.'}
        message: {type: string, description: The message of a check or a rollback; what differs between members.}
        changes:
          type: array
          description: '`instance.metadata`: metadata keys. `instance.changed`: `weight` and `enabled`.'
          items:
            type: object
            required: [key, before, after]
            properties: {key: {type: string}, before: {type: [string, 'null']}, after: {type: [string, 'null']}}
        dataId: {type: string}
        beta: {type: string, description: 'The name of the gray version, if one was published or deleted.'}
        md5: {type: string}
        user: {type: string, description: The publisher of a configuration.}
        member: {type: string, description: '`ip:port`'}
        plugin: {type: string}
        pluginKind: {type: string}
        version: {type: string, description: The version of a plugin.}
        accessKind: {type: string, enum: [user, role, key, policy]}
        name: {type: string, description: 'The user, role or key.'}
    HealthState:
      type: string
      description: |
        A service is `degraded` while some enabled instances are unhealthy, `unhealthy` while none is healthy or its last one was lost,
        and `unknown` without any. A member is `degraded` while it is suspicious.
      enum: [unknown, healthy, degraded, unhealthy]
    HistoryWindow:
      type: object
      required: [start, bucketMs, now, recordedSince]
      properties:
        start: {type: integer, description: Start of the first bucket. The last one contains `now`.}
        bucketMs: {type: integer}
        now: {type: integer}
        recordedSince: {type: [integer, 'null'], description: When this node began to record; null until it has loaded its data.}
    HealthStrip:
      type: object
      required: [bars, state, since, sinceExact]
      properties:
        bars: {type: string, description: '48 characters, oldest first. `?` unknown, `h` healthy, `w` unhealthy or degraded within the bucket, `u` at its end.'}
        state: {$ref: '#/components/schemas/HealthState'}
        since: {type: [integer, 'null'], description: When `state` began.}
        sinceExact: {type: boolean, description: 'False if the state was the same when this node began to record, and may be older than `since`.'}
    HealthTransition:
      type: object
      description: A change of an instance's health or, without `ip`, of the service's state.
      required: [at, state, cause, healthy, total]
      properties:
        at: {type: integer}
        state: {$ref: '#/components/schemas/HealthState'}
        cause: {$ref: '#/components/schemas/HealthCause'}
        code: {type: string}
        message: {type: string}
        ip: {type: string}
        port: {type: integer}
        clusterName: {type: string}
        healthy: {type: integer, description: Enabled instances of the service that are healthy afterwards.}
        total: {type: integer, description: Enabled instances of the service afterwards.}
