# Plugins, their versions and rollouts, and grants.
paths:
  /v3/admin/muster/plugins:
    get:
      tags: [Plugins]
      summary: 'List the loaded plugins'
      description: 'A plugin whose first version is not active yet is listed only by `versions`.'
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: array, items: {$ref: '#/components/schemas/Plugin'}}}}}}}}
  /v3/admin/muster/plugins/versions:
    get:
      tags: [Plugins]
      summary: 'List the versions and the rollout of each plugin'
      description: 'Statistics are those of one member. A member of an older release omits the fields that are not required.'
      parameters:
        - {name: name, in: query, schema: {type: string}, description: 'Only this plugin'}
        - {name: scope, in: query, schema: {type: string, enum: [node, cluster]}, description: 'With `cluster`, one entry per member, this one first'}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {anyOf: [{type: array, items: {$ref: '#/components/schemas/PluginVersions'}}, {type: array, items: {$ref: '#/components/schemas/MemberPlugins'}}]}}}}}}}
  /v3/admin/muster/plugins/install:
    post:
      tags: [Plugins]
      summary: 'Install a version and start its rollout'
      description: 'Responds once the version is stored. If it requests more than the active one, it is rolled back with `failed.approve` set; send it again with that digest.'
      parameters:
        - {name: manifest, in: query, required: true, schema: {type: string}, description: 'Text of NAME.toml'}
        - {name: signature, in: query, schema: {type: string}, description: 'Text of NAME.sig'}
        - {name: approve, in: query, schema: {type: string}, description: 'Package digest of a version that may request more than the active one'}
      requestBody: {required: true, content: {application/wasm: {schema: {type: string, format: binary}}}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, required: [sha256, manifestSha256], properties: {sha256: {type: string}, manifestSha256: {type: string}}}}}}}}}
  /v3/admin/muster/plugins/accept:
    post:
      tags: [Plugins]
      summary: 'Accept the differences of the candidate'
      description: 'The rollout continues on all members. The decision covers differences that are found later, and holds through probation.'
      parameters:
        - {$ref: '#/components/parameters/PluginName'}
        - {$ref: '#/components/parameters/PluginKindFilter'}
      responses: {'200': {description: Success, content: {application/json: {schema: {$ref: '#/components/schemas/OkResponse'}}}}}
  /v3/admin/muster/plugins/rollout:
    post:
      tags: [Plugins]
      summary: 'Promote the candidate'
      parameters:
        - {$ref: '#/components/parameters/PluginName'}
        - {$ref: '#/components/parameters/PluginKindFilter'}
        - {name: to, in: query, schema: {type: string, enum: [next, active], default: next}, description: '`active` skips the remaining stages and accepts all differences'}
      responses: {'200': {description: Success, content: {application/json: {schema: {$ref: '#/components/schemas/OkResponse'}}}}}
  /v3/admin/muster/plugins/rollback:
    post:
      tags: [Plugins]
      summary: 'Discard the candidate, or return to the previous version'
      parameters:
        - {$ref: '#/components/parameters/PluginName'}
        - {$ref: '#/components/parameters/PluginKindFilter'}
      responses: {'200': {description: Success, content: {application/json: {schema: {$ref: '#/components/schemas/OkResponse'}}}}}
  /v3/admin/muster/plugins/quarantine:
    post:
      tags: [Plugins]
      summary: 'Stop calling a plugin, or release it'
      parameters:
        - {$ref: '#/components/parameters/PluginName'}
        - {$ref: '#/components/parameters/PluginKindFilter'}
        - {name: on, in: query, schema: {type: boolean, default: true}}
      responses: {'200': {description: Success, content: {application/json: {schema: {$ref: '#/components/schemas/OkResponse'}}}}}
  /v3/admin/muster/plugins/grants:
    get:
      tags: [Plugins]
      summary: 'List the hosts and secrets that health checks request and are granted'
      parameters:
        - {name: name, in: query, schema: {type: string}, description: 'Only this plugin'}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: array, items: {$ref: '#/components/schemas/PluginGrants'}}}}}}}}
  /v3/admin/muster/plugins/grant:
    post:
      tags: [Plugins]
      summary: 'Grant hosts or secrets on all members'
      description: 'Needs `plugins.cluster-grants`.'
      parameters:
        - {$ref: '#/components/parameters/PluginName'}
        - {name: hosts, in: query, schema: {type: string}, description: 'Comma-separated'}
        - {name: secrets, in: query, schema: {type: string}, description: 'Comma-separated names'}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {$ref: '#/components/schemas/PluginGrants'}}}}}}}
  /v3/admin/muster/plugins/revoke:
    post:
      tags: [Plugins]
      summary: 'Revoke grants that were made through the API'
      parameters:
        - {$ref: '#/components/parameters/PluginName'}
        - {name: hosts, in: query, schema: {type: string}, description: 'Comma-separated'}
        - {name: secrets, in: query, schema: {type: string}, description: 'Comma-separated names'}
        - {name: all, in: query, schema: {type: boolean}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {$ref: '#/components/schemas/PluginGrants'}}}}}}}
components:
  parameters:
    PluginName: {name: name, in: query, required: true, schema: {type: string}}
    PluginKindFilter: {name: kind, in: query, schema: {$ref: '#/components/schemas/PluginKind'}, description: 'Needed if plugins of several kinds have the name'}
  schemas:
    PluginKind: {type: string, enum: [health-check, member-lookup, push-filter, event-hook]}
    RolloutStage: {type: string, enum: [received, verified, compiled, validated, shadow, canary, paused, ready, probation, active], description: 'The first three name the last completed step. Only a health check with targets has shadow and canary.'}
    PluginSetting:
      type: object
      required: [key, kind, required, default, summary]
      properties:
        key: {type: string}
        kind: {oneOf: [{type: string, enum: [text, boolean, secret]}, {type: object, required: [integer], properties: {integer: {type: object, required: [from, to], properties: {from: {type: integer}, to: {type: integer}}}}}, {type: object, required: [choice], properties: {choice: {type: array, items: {type: string}}}}]}
        required: {type: boolean}
        default: {type: [string, 'null']}
        summary: {type: string}
    PluginVersions:
      type: object
      required: [kind, name, versions, former, rollout, failed, hasPrevious, previous]
      properties:
        kind: {$ref: '#/components/schemas/PluginKind'}
        name: {type: string}
        versions: {type: array, description: 'The active version first, then the candidate, then those rolled back since the start, newest first', items: {$ref: '#/components/schemas/PluginVersion'}}
        former: {type: array, description: 'Other versions with a history, newest first', items: {type: object, required: [version, sha256, manifestSha256, story], properties: {version: {type: [string, 'null']}, sha256: {type: string}, manifestSha256: {type: string}, story: {type: array, items: {$ref: '#/components/schemas/PluginHistoryEntry'}}}}}
        recorded: {type: array, description: 'The probes that this member has recorded, on which the next version of a health check is tested', items: {type: object, required: [outcome, code], properties: {outcome: {type: string}, code: {type: string}}}}
        rollout: {oneOf: [{$ref: '#/components/schemas/Rollout'}, {type: 'null'}]}
        failed: {oneOf: [{$ref: '#/components/schemas/PluginRollback'}, {type: 'null'}]}
        hasPrevious: {type: boolean, description: 'Whether a rollback is possible'}
        previous: {type: [string, 'null'], description: 'SHA-256 of the previous version; null if it is bundled'}
    Plugin:
      type: object
      required: [name, kind, version, summary, settings, inspection, state, calledOff, retryInSeconds, calls, faults, p50Micros, p99Micros, versions, former, rollout, failed, hasPrevious, previous]
      properties:
        name: {type: string}
        kind: {$ref: '#/components/schemas/PluginKind'}
        version: {type: string}
        summary: {type: string}
        settings: {type: array, items: {$ref: '#/components/schemas/PluginSetting'}}
        inspection: {type: object, required: [kind, world, api, imports, exports, size, sha256], properties: {kind: {type: string}, world: {type: string}, api: {type: string}, imports: {type: array, items: {type: string}}, exports: {type: array, items: {type: string}}, size: {type: integer}, sha256: {type: string}}}
        state: {type: string, enum: [ready, quarantined]}
        calledOff: {type: boolean, description: 'Quarantined by an operator'}
        retryInSeconds: {type: [number, 'null']}
        calls: {type: integer}
        faults: {type: object, additionalProperties: {type: integer}}
        p50Micros: {type: integer}
        p99Micros: {type: integer}
        versions: {type: array, description: 'The active version first, then the candidate, then those rolled back since the start, newest first', items: {$ref: '#/components/schemas/PluginVersion'}}
        former: {type: array, description: 'Other versions with a history, newest first', items: {type: object, required: [version, sha256, manifestSha256, story], properties: {version: {type: [string, 'null']}, sha256: {type: string}, manifestSha256: {type: string}, story: {type: array, items: {$ref: '#/components/schemas/PluginHistoryEntry'}}}}}
        recorded: {type: array, description: 'The probes that this member has recorded, on which the next version of a health check is tested', items: {type: object, required: [outcome, code], properties: {outcome: {type: string}, code: {type: string}}}}
        rollout: {oneOf: [{$ref: '#/components/schemas/Rollout'}, {type: 'null'}]}
        failed: {oneOf: [{$ref: '#/components/schemas/PluginRollback'}, {type: 'null'}]}
        hasPrevious: {type: boolean, description: 'Whether a rollback is possible'}
        previous: {type: [string, 'null'], description: 'SHA-256 of the previous version; null if it is bundled'}
    MemberPlugins:
      type: object
      required: [member, state, plugins, error]
      properties:
        member: {type: string}
        state: {type: [string, 'null']}
        plugins: {type: [array, 'null'], items: {$ref: '#/components/schemas/PluginVersions'}}
        error: {type: [string, 'null']}
    PluginVersion:
      type: object
      description: 'Counters are totals since this member compiled the version; they are null before that and after a rollback.'
      required: [state, version, sha256, manifestSha256, retryInSeconds, calls, verdicts, faults, p50Micros, p99Micros, cpuMillis, memoryBytes]
      properties:
        state: {type: string, enum: [active, quarantined, preparing, shadow, canary, paused, ready, failed, withdrawn], description: '`withdrawn`: rolled back by an operator, or replaced by another candidate. On probation a version is `active`.'}
        version: {type: [string, 'null']}
        sha256: {type: string}
        manifestSha256: {type: [string, 'null'], description: 'Null for a bundled version'}
        retryInSeconds: {type: [number, 'null']}
        calls: {type: [integer, 'null']}
        verdicts: {type: [object, 'null'], additionalProperties: {type: integer}}
        faults: {type: [object, 'null'], additionalProperties: {type: integer}}
        p50Micros: {type: [integer, 'null']}
        p99Micros: {type: [integer, 'null']}
        cpuMillis: {type: [integer, 'null']}
        memoryBytes: {type: [integer, 'null']}
        summary: {type: [string, 'null']}
        settings: {type: [array, 'null'], items: {$ref: '#/components/schemas/PluginSetting'}}
        permissions: {type: [array, 'null'], items: {$ref: '#/components/schemas/PluginPermission'}}
        story: {type: array, description: Oldest first, items: {$ref: '#/components/schemas/PluginHistoryEntry'}}
        failed: {$ref: '#/components/schemas/PluginRollback'}
    PluginPermission:
      type: object
      description: 'One item that a version requests. Compare two versions as sets.'
      required: [code, value]
      properties:
        code: {type: string, enum: [dial, wasi-sockets, host, fetch, file, name, secret, sealed-secret, memory, traffic, connections, cpu]}
        value: {type: [string, number, 'null'], description: 'A host, file or setting; bytes for memory and traffic; milliseconds for cpu; null for dial and wasi-sockets'}
    PluginHistoryEntry:
      type: object
      required: [time, text]
      properties:
        time: {type: integer}
        text: {type: string, description: 'The entry in English'}
        code: {type: string, enum: [installed, found, loaded, switched, replicated, caught-up, validated, shadow, canary, paused, ready, activated, probation-passed, rolled-back, replaced, restored, promoted, activation-requested, accepted, rollback-requested, quarantined, released, text], description: '`text`: written by an older release'}
        values: {type: object, description: 'user and from: commands of an operator. cases: validated. calls: probation-passed, if on this member. share, agreed, disagreed: canary. version: the other one, for activated and replaced. stage, reason, message, member: rolled-back.', properties: {user: {type: [string, 'null']}, from: {type: string}, cases: {type: integer}, calls: {type: integer}, share: {type: number}, agreed: {type: integer}, disagreed: {type: integer}, version: {type: string}, stage: {$ref: '#/components/schemas/RolloutStage'}, reason: {type: string}, message: {type: string}, member: {type: string}}}
    PluginRollback:
      type: object
      required: [sha256, manifestSha256, version, stage, reason, message, example, time]
      properties:
        sha256: {type: string}
        manifestSha256: {type: string}
        version: {type: [string, 'null']}
        stage: {type: string}
        reason: {type: string, enum: [refused, trap, deadline, fault, mismatch, latency, operator, replaced, member, fooled], description: '`member`: it failed on another member. `mismatch`: it differed during probation.'}
        message: {type: string}
        example: {type: [string, 'null'], description: 'A failed call, with its stack trace'}
        approve: {type: [string, 'null'], description: 'The digest to install it with, if it requests more than the active version'}
        time: {type: integer}
    Rollout:
      type: object
      description: 'Counts are those of this member: results in the current stage, failures in all.'
      required: [stage, since, sha256, share, answers, agreed, disagreed, traps, deadlines, faults, p99Micros, activeP99Micros, quiet, waitsFor, members]
      properties:
        stage: {$ref: '#/components/schemas/RolloutStage'}
        since: {type: integer}
        sha256: {type: string}
        share: {type: [number, 'null'], description: 'Of the probes in shadow, of the targets in canary'}
        progress: {oneOf: [{type: object, required: [runs, neededRuns, neededMillis], properties: {runs: {type: integer}, neededRuns: {type: integer}, neededMillis: {type: integer}}}, {type: 'null'}]}
        remainingMillis: {type: [integer, 'null'], description: 'Least time until activation, or until the end of probation'}
        hasTrial: {type: boolean, description: 'Whether it goes through shadow and canary; false until it is validated'}
        limits: {type: object, required: [mismatches, faults, slowdown, canaryShare, probationMillis], properties: {mismatches: {type: number}, faults: {type: number}, slowdown: {type: integer}, canaryShare: {type: number}, probationMillis: {type: integer}}}
        tests: {type: object, required: [cases, differences], properties: {cases: {type: integer}, differences: {type: integer}}}
        differences: {type: array, description: 'At most 50. While it is paused, those of all members.', items: {$ref: '#/components/schemas/RolloutDifference'}}
        accepted: {type: boolean}
        answers: {type: integer}
        agreed: {type: integer}
        disagreed: {type: integer}
        traps: {type: integer}
        deadlines: {type: integer}
        faults: {type: integer}
        p99Micros: {type: integer}
        activeP99Micros: {type: integer}
        quiet: {type: boolean, description: 'Stalled for lack of probes'}
        waitsFor: {type: [string, 'null'], description: '`waiting` in English'}
        waiting: {type: [string, 'null'], enum: [files, decision, active-verdict, runs, probes, members, calls, probation, null]}
        members: {oneOf: [{type: object, required: [ready, waiting], properties: {ready: {type: array, items: {type: string}}, waiting: {type: array, items: {type: string}}}}, {type: 'null'}]}
    RolloutDifference:
      oneOf:
        - {type: object, required: [kind, namespace, group, service, address, recorded, active, candidate], properties: {kind: {type: string, enum: [health]}, namespace: {type: string}, group: {type: string}, service: {type: string}, address: {type: string}, recorded: {type: boolean, description: 'For a response that the instance sent earlier'}, active: {$ref: '#/components/schemas/ComparedVerdict'}, candidate: {$ref: '#/components/schemas/ComparedVerdict'}}}
        - {type: object, required: [kind, fault, description, active, candidate], properties: {kind: {type: string, enum: [simulated]}, fault: {type: string, description: 'For a simulated target: refuses, unreachable, times-out, closes, noise or ipv6. For another test case: KIND:NAME'}, description: {type: string, description: 'For a simulated target, its behaviour. For another test case, what would change'}, active: {$ref: '#/components/schemas/ComparedVerdict'}, candidate: {$ref: '#/components/schemas/ComparedVerdict'}}}
        - {type: object, required: [kind, namespace, group, service, subscriber, gained, lost], properties: {kind: {type: string, enum: [filter]}, namespace: {type: string}, group: {type: string}, service: {type: string}, subscriber: {type: string}, gained: {$ref: '#/components/schemas/AddressList'}, lost: {$ref: '#/components/schemas/AddressList'}}}
        - {type: object, required: [kind, added, dropped], properties: {kind: {type: string, enum: [lookup]}, added: {$ref: '#/components/schemas/AddressList'}, dropped: {$ref: '#/components/schemas/AddressList'}}}
    ComparedVerdict:
      type: object
      required: [outcome, code, message]
      properties:
        outcome: {type: string, enum: [passed, warning, failed, failed-now, inconclusive]}
        code: {type: string}
        message: {type: string}
    AddressList:
      type: object
      required: [count, items]
      properties:
        count: {type: integer}
        items: {type: array, description: The first ten, items: {type: string}}
    PluginLimits:
      type: object
      required: [memoryBytes, cpuMillis, connections, trafficBytes]
      properties:
        memoryBytes: {type: [integer, 'null']}
        cpuMillis: {type: [number, 'null']}
        connections: {type: [integer, 'null']}
        trafficBytes: {type: [integer, 'null']}
    PluginGrants:
      type: object
      required: [name, loaded, requested, byFile, byCluster, inForce]
      properties:
        name: {type: string}
        loaded: {type: boolean}
        requested: {type: object, required: [hosts, secretSettings, sealedSecrets, limits], properties: {hosts: {type: array, items: {type: string}}, secretSettings: {type: array, items: {type: string}}, sealedSecrets: {type: [array, 'null'], items: {type: string}}, limits: {oneOf: [{$ref: '#/components/schemas/PluginLimits'}, {type: 'null'}]}}}
        byFile: {type: object, required: [hosts, secrets, limits], properties: {hosts: {type: array, items: {type: string}}, secrets: {type: array, items: {type: string}}, limits: {$ref: '#/components/schemas/PluginLimits'}}}
        byCluster: {type: object, required: [hosts, secrets, taken], properties: {hosts: {type: array, items: {type: string}}, secrets: {type: array, items: {type: string}}, taken: {type: boolean, description: 'Whether this member has `plugins.cluster-grants`'}}}
        inForce: {type: object, required: [hosts, secrets], properties: {hosts: {type: array, items: {type: string}}, secrets: {type: array, items: {type: string}}}}
