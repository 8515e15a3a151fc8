# Members, the Raft group and this node.
paths:
  /v3/admin/muster/members:
    get:
      tags: [Members]
      summary: Get the state of the cluster and of every member
      description: Works without a quorum. What a member did not report is null.
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {$ref: '#/components/schemas/Members'}}}}}}}
  /v3/admin/muster/status:
    get:
      tags: [Members]
      summary: 'Get the status of this member, or of all'
      parameters:
        - {name: scope, in: query, schema: {type: string, enum: [node, cluster]}}
        - {name: problems, in: query, description: 'With scope=cluster: returns a ClusterHealth', schema: {type: boolean}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {oneOf: [{$ref: '#/components/schemas/ClusterHealth'}, {$ref: '#/components/schemas/NodeStatus'}, {type: array, items: {type: object, additionalProperties: true}}]}}}}}}}
  /v3/admin/muster/backup:
    get:
      tags: [Members]
      summary: Download a backup of the durable data
      responses: {'200': {description: Success, content: {application/x-ndjson: {schema: {type: string}}}}}
  /v3/admin/muster/openapi.json:
    get:
      tags: [Node]
      summary: Get this document
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, additionalProperties: true}}}}}
  /v3/admin/core/cluster/node/list:
    get:
      tags: [Members]
      summary: List the members in the format of Nacos
      parameters:
        - {name: address, in: query, description: A prefix, schema: {type: string}}
        - {name: state, in: query, schema: {type: string, enum: [STARTING, UP, SUSPICIOUS, DOWN, ISOLATION]}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: array, items: {$ref: '#/components/schemas/NacosMember'}}}}}}}}
  /v3/admin/core/cluster/node/self:
    get:
      tags: [Members]
      summary: Get this member in the format of Nacos
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {$ref: '#/components/schemas/NacosMember'}}}}}}}
  /v3/admin/core/cluster/node/self/health:
    get:
      tags: [Members]
      summary: Get the state of this member
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: string, enum: [STARTING, UP, SUSPICIOUS, DOWN, ISOLATION]}}}}}}}
  /v3/admin/core/loader/cluster:
    get:
      tags: [Members]
      summary: Count the connections of all members
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, additionalProperties: true}}}}}}}
  /v3/admin/core/loader/current:
    get:
      tags: [Members]
      summary: List the connections of this member
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, additionalProperties: true}}}}}}}
  /v3/admin/core/loader/reloadClient:
    post:
      tags: [Members]
      summary: Ask one client of this member to reconnect elsewhere
      parameters:
        - {name: connectionId, in: query, required: true, schema: {type: string}}
        - {name: redirectAddress, in: query, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {}}}}}}}
  /v3/admin/core/loader/reloadCurrent:
    post:
      tags: [Members]
      summary: Ask the clients in excess of a count to reconnect elsewhere
      parameters: [{name: count, in: query, required: true, schema: {type: integer}}, {name: redirectAddress, in: query, schema: {type: string}}]
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {}}}}}}}
  /v3/admin/core/loader/smartReloadCluster:
    post:
      tags: [Members]
      summary: Balance the connections of all members
      description: The code is 30000 if a member did not respond.
      parameters: [{name: loaderFactor, in: query, description: Tolerated deviation from the average (default 0.1), schema: {type: number}}]
      responses:
        '200':
          description: Success
          content:
            application/json:
              schema:
                type: object
                required: [code, message, data]
                properties:
                  code: {type: integer}
                  message: {type: string}
                  data:
                    type: [object, 'null']
                    properties:
                      missingMembers:
                        type: array
                        items: {$ref: '#/components/schemas/MissingMember'}
                        description: Present only if the result is incomplete
  /v3/admin/core/ops/ids:
    get:
      tags: [Node]
      summary: List the id generators; always empty
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: array, items: {type: object, additionalProperties: true}}}}}}}}
  /v3/admin/core/ops/raft:
    get:
      tags: [Members]
      summary: Get the Raft status of this member
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, additionalProperties: true}}}}}}}
    post:
      tags: [Members]
      summary: Run a Raft command
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [command]
              properties:
                command: {type: string, enum: [removePeer, removePeers, doSnapshot, clearQuarantine]}
                value: {type: string, description: 'Addresses or ids, separated by commas'}
                force: {type: boolean}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: [object, 'null'], additionalProperties: true}}}}}}}
  /v3/admin/core/state:
    get:
      tags: [Node]
      summary: 'Get the version, mode and login requirements'
      responses:
        '200':
          description: Success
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
                    required: [version, startup_mode, server_port, auth_enabled, auth_admin_request, config_retention_days]
                    properties:
                      version: {type: string}
                      startup_mode: {type: string, enum: [standalone, cluster]}
                      server_port: {type: string}
                      auth_enabled: {type: string, enum: ['true', 'false']}
                      auth_admin_request: {type: string, enum: ['true', 'false'], description: Whether there is no administrator yet}
                      config_retention_days: {type: string}
  /v3/admin/core/state/liveness:
    get:
      tags: [Node]
      summary: Check that the process responds
      responses: {'200': {description: Success, content: {application/json: {schema: {$ref: '#/components/schemas/OkResponse'}}}}}
  /v3/admin/core/state/readiness:
    get:
      tags: [Node]
      summary: Check that this member is ready for clients
      description: The code is 30000 if it is not.
      responses: {'200': {description: Success, content: {application/json: {schema: {$ref: '#/components/schemas/OkResponse'}}}}}
components:
  schemas:
    NodeStatus: {type: object, required: [status], properties: {status: {type: string}}, additionalProperties: true}
    MissingMember:
      type: object
      description: A member whose part of a result is missing
      required: [member, code, reason]
      properties:
        member: {type: string}
        code: {type: string, enum: [unreachable, older-release, incomplete]}
        reason: {type: string, description: In English}
    Quorum:
      type: object
      required: [available, voters, up, needed]
      properties:
        available: {type: boolean, description: Whether there is a leader that a majority follows}
        voters: {type: integer}
        up: {type: integer, description: Voters that respond}
        needed: {type: integer}
    Members:
      type: object
      required: [time, standalone, quorum, leader, term, leaderSince, committed, snapshot, writesPossible, writesPerSecond, lookup, members, problems]
      properties:
        time: {type: integer}
        standalone: {type: boolean}
        quorum: {$ref: '#/components/schemas/Quorum'}
        leader: {type: [string, 'null'], description: Null without a quorum}
        term: {type: integer}
        leaderSince: {type: [integer, 'null'], description: 'Null without a leader, or if it runs an older release'}
        committed: {type: [integer, 'null']}
        snapshot: {type: [integer, 'null']}
        writesPossible: {type: boolean, description: Through this member}
        writesPerSecond: {type: number, description: Log entries}
        lookup: {$ref: '#/components/schemas/MemberLookup', description: The lookup of this member}
        members: {type: array, items: {$ref: '#/components/schemas/Member'}, description: Sorted by address}
        problems:
          type: array
          items: {oneOf: [{$ref: '#/components/schemas/QuorumProblem'}, {$ref: '#/components/schemas/MemberProblem'}]}
          description: Worst first
        missingMembers: {type: array, items: {$ref: '#/components/schemas/MissingMember'}, description: Present only if the result is incomplete}
    MemberLookup:
      type: object
      required: [type, failures, fromCache]
      properties:
        type: {type: string}
        failures: {type: integer, description: In a row}
        fromCache: {type: boolean, description: Whether no lookup has succeeded since startup}
    Member:
      type: object
      required: [address, id, self, state, downSince, version, role, voter, term, applied, lag, lastRefreshTime, raftPort, raftMetaData, status, details, ifStopped]
      properties:
        address: {type: string}
        id: {type: [string, 'null'], description: The Raft id}
        self: {type: boolean}
        state: {type: string, enum: [STARTING, UP, SUSPICIOUS, DOWN, ISOLATION], description: DOWN as soon as it does not respond}
        downSince: {type: [integer, 'null'], description: Its last report; null if it is up or was never reached}
        version: {type: [string, 'null']}
        role:
          type: [string, 'null']
          enum: [leader, follower, candidate, learner, isolated, stopped, null]
          description: isolated is a leader that lost its quorum; null if it did not respond
        voter: {type: boolean}
        term: {type: [integer, 'null']}
        applied: {type: [integer, 'null'], description: 'For a member that is down, the last entry that the leader knows it to have'}
        lag: {type: [integer, 'null'], description: 'Entries behind the leader; null for the leader, and without one'}
        lastRefreshTime: {type: [integer, 'null'], description: When its last report arrived}
        raftPort: {type: [integer, 'null'], description: As Nacos tools see it; nothing listens there}
        raftMetaData: {type: [object, 'null'], additionalProperties: true}
        status: {oneOf: [{$ref: '#/components/schemas/MemberStatus'}, {type: 'null'}], description: Null if it did not respond}
        details:
          oneOf: [{$ref: '#/components/schemas/MemberDetails'}, {type: 'null'}]
          description: Null if it did not respond or runs an older release
        ifStopped: {oneOf: [{$ref: '#/components/schemas/StopImpact'}, {type: 'null'}], description: Null if it did not respond}
    MemberCondition:
      type: object
      required: [ok, reason]
      properties: {ok: {type: boolean}, reason: {type: [string, 'null'], description: In English}}
    MemberStatus:
      type: object
      required: [ready, dataCurrent, writesPossible, lastLog, snapshot, quarantinedCommands, fileBytes, logBytes, freeBytes, totalBytes]
      properties:
        ready: {$ref: '#/components/schemas/MemberCondition'}
        dataCurrent: {$ref: '#/components/schemas/MemberCondition'}
        writesPossible: {$ref: '#/components/schemas/MemberCondition'}
        lastLog: {type: [integer, 'null']}
        snapshot: {type: [integer, 'null']}
        quarantinedCommands: {type: integer}
        fileBytes: {type: [integer, 'null']}
        logBytes: {type: [integer, 'null']}
        freeBytes: {type: [integer, 'null']}
        totalBytes: {type: [integer, 'null']}
    MemberDetails:
      type: object
      required: [startedAt, memoryBytes, connections, checks, lookup, ports]
      properties:
        startedAt: {type: integer}
        memoryBytes: {type: [integer, 'null']}
        connections: {type: integer, description: gRPC clients}
        checks: {type: [integer, 'null'], description: Targets that it probes}
        lookup: {$ref: '#/components/schemas/MemberLookup'}
        ports:
          type: object
          required: [http, grpc, member]
          properties: {http: {type: integer}, grpc: {type: [integer, 'null']}, member: {type: [integer, 'null']}}
    StopImpact:
      type: object
      description: What would happen if the member stopped now
      required: [writes, votersLeft, election, membersLeft, connections, connectionsPerMember, checks]
      properties:
        writes:
          type: string
          enum: [continue, no-margin, stop, unavailable]
          description: 'no-margin: exactly a majority would be left. unavailable: there is no quorum already'
        votersLeft: {type: integer}
        election: {type: boolean, description: Whether a new leader would be elected}
        membersLeft: {type: integer}
        connections: {type: [integer, 'null']}
        connectionsPerMember: {type: [integer, 'null'], description: Additional ones for each remaining member}
        checks: {type: [integer, 'null']}
    NacosMember:
      type: object
      required: [ip, port, address, state, extendInfo, failAccessCnt, abilities, grpcReportEnabled]
      properties:
        ip: {type: string}
        port: {type: integer}
        address: {type: string}
        state: {type: string, enum: [STARTING, UP, SUSPICIOUS, DOWN, ISOLATION]}
        extendInfo: {type: object, additionalProperties: true}
        failAccessCnt: {type: integer}
        abilities: {type: object, additionalProperties: true}
        grpcReportEnabled: {type: boolean}
