# Services, instances, subscribers and clients.
paths:
  /v3/admin/muster/services:
    get:
      tags: [Services]
      summary: List services with their health
      parameters:
        - {name: namespaceId, in: query, description: All namespaces if omitted, schema: {type: string}}
        - {name: address, in: query, description: 'Only services with an instance whose ip:port contains this', schema: {type: string}}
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
                    required: [services]
                    properties:
                      services:
                        type: array
                        items: {$ref: '#/components/schemas/ServiceSummary'}
                        description: 'Sorted by namespace, group and name'
                      missingMembers:
                        type: array
                        items: {$ref: '#/components/schemas/MissingMember'}
                        description: Present only if the result is incomplete
  /v3/admin/muster/services/detail:
    get:
      tags: [Services]
      summary: Get a service with its clusters and instances
      description: '404 with code 21008 if it does not exist.'
      parameters:
        - {$ref: '#/components/parameters/ServiceNamespace'}
        - {$ref: '#/components/parameters/ServiceGroup'}
        - {$ref: '#/components/parameters/ServiceName'}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {$ref: '#/components/schemas/ServiceDetail'}}}}}}}
  /v3/admin/muster/services/subscribers:
    get:
      tags: [Services]
      summary: List the subscribers of a service on all members
      parameters:
        - {$ref: '#/components/parameters/ServiceNamespace'}
        - {$ref: '#/components/parameters/ServiceGroup'}
        - {$ref: '#/components/parameters/ServiceName'}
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
                    required: [subscribers]
                    properties:
                      subscribers: {type: array, items: {$ref: '#/components/schemas/Subscriber'}}
                      missingMembers:
                        type: array
                        items: {$ref: '#/components/schemas/MissingMember'}
                        description: Present only if the result is incomplete
  /v3/admin/muster/services/test-check:
    post:
      tags: [Services]
      summary: 'Run a health check once, without saving it'
      description: 'The instance must be registered. The permission and the restrictions on settings and targets are those of saving the checker. Invalid settings are returned in errors, with status 200.'
      requestBody:
        required: true
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [serviceName, ip, port, healthChecker]
              properties:
                namespaceId: {type: string}
                groupName: {type: string}
                serviceName: {type: string}
                ip: {type: string}
                port: {type: integer}
                clusterName: {type: string}
                healthChecker: {type: string, description: A JSON object with type and the settings; ****** stands for a stored secret}
                checkPort: {type: integer}
                useInstancePort4Check: {type: boolean, description: Default true}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {$ref: '#/components/schemas/CheckTest'}}}}}}}
  /v3/admin/muster/clients:
    get:
      tags: [Clients]
      summary: List the clients of all members
      description: 'gRPC connections, and HTTP clients with ephemeral instances or UDP subscriptions. A caller who may not read all services sees the clients of the services that it may read.'
      parameters: [{name: search, in: query, description: 'Part of the address, application or id', schema: {type: string}}]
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
                    required: [clients]
                    properties:
                      clients: {type: array, items: {$ref: '#/components/schemas/ClientSummary'}, description: Sorted by address}
                      missingMembers:
                        type: array
                        items: {$ref: '#/components/schemas/MissingMember'}
                        description: Present only if the result is incomplete
  /v3/admin/muster/clients/disconnect:
    post:
      tags: [Clients]
      summary: Close the gRPC connections whose credentials were revoked, on all members
      parameters:
        - {name: user, in: query, description: 'Only those of this user, or of key:NAME', schema: {type: string}}
        - {name: dryRun, in: query, description: Only list them, schema: {type: boolean}}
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
                    required: [clients]
                    properties:
                      clients: {type: array, items: {$ref: '#/components/schemas/ClientSummary'}, description: Their instances and subscriptions are not counted}
                      missingMembers:
                        type: array
                        items: {$ref: '#/components/schemas/MissingMember'}
                        description: Present only if the result is incomplete
  /v3/admin/muster/clients/detail:
    get:
      tags: [Clients]
      summary: Get a client with its instances and subscriptions
      description: '404 if no member has it; 503 if a member that may have it did not respond.'
      parameters: [{name: clientId, in: query, required: true, schema: {type: string}}]
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {$ref: '#/components/schemas/ClientDetail'}}}}}}}
  /v3/admin/muster/explain:
    get:
      tags: [Services]
      summary: Explain the health of an instance
      parameters:
        - {$ref: '#/components/parameters/ServiceNamespace'}
        - {$ref: '#/components/parameters/ServiceGroup'}
        - {$ref: '#/components/parameters/ServiceName'}
        - {$ref: '#/components/parameters/InstanceIp'}
        - {$ref: '#/components/parameters/InstancePort'}
        - {name: aggregation, in: query, description: Whether to query the other members (default true), schema: {type: boolean}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {$ref: '#/components/schemas/InstanceExplanation'}}}}}}}
  /v3/admin/muster/explain/subscriber:
    get:
      tags: [Services]
      summary: Explain the list that a subscriber receives
      parameters:
        - {$ref: '#/components/parameters/ServiceNamespace'}
        - {$ref: '#/components/parameters/ServiceGroup'}
        - {$ref: '#/components/parameters/ServiceName'}
        - {name: ip, in: query, required: true, schema: {type: string}}
        - {name: app, in: query, schema: {type: string}}
        - {name: agent, in: query, schema: {type: string}}
        - {name: clusters, in: query, schema: {type: string}}
        - {name: healthyOnly, in: query, schema: {type: boolean}}
        - {name: aggregation, in: query, description: Whether to query the other members (default true), schema: {type: boolean}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {$ref: '#/components/schemas/ListExplanation'}}}}}}}
  /v3/admin/ns/service:
    get:
      tags: [Services]
      summary: Get a service in the format of Nacos
      parameters:
        - {$ref: '#/components/parameters/ServiceNamespace'}
        - {$ref: '#/components/parameters/ServiceGroup'}
        - {$ref: '#/components/parameters/ServiceName'}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, additionalProperties: true}}}}}}}
    post:
      tags: [Services]
      summary: Create a service
      requestBody:
        required: true
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [serviceName]
              properties:
                namespaceId: {type: string}
                groupName: {type: string}
                serviceName: {type: string}
                protectThreshold: {type: number, description: '0 to 1'}
                metadata: {type: string, description: A JSON object}
                selector: {type: string, description: A JSON object}
                ephemeral: {type: boolean}
      responses: {'200': {description: Success, content: {application/json: {schema: {$ref: '#/components/schemas/OkResponse'}}}}}
    put:
      tags: [Services]
      summary: 'Replace the threshold, metadata and selector of a service'
      description: Omitted fields are reset.
      requestBody:
        required: true
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [serviceName]
              properties:
                namespaceId: {type: string}
                groupName: {type: string}
                serviceName: {type: string}
                protectThreshold: {type: number, description: '0 to 1'}
                metadata: {type: string, description: A JSON object}
                selector: {type: string, description: A JSON object}
                ephemeral: {type: boolean}
      responses: {'200': {description: Success, content: {application/json: {schema: {$ref: '#/components/schemas/OkResponse'}}}}}
    delete:
      tags: [Services]
      summary: Delete a service without instances
      parameters:
        - {$ref: '#/components/parameters/ServiceNamespace'}
        - {$ref: '#/components/parameters/ServiceGroup'}
        - {$ref: '#/components/parameters/ServiceName'}
      responses: {'200': {description: Success, content: {application/json: {schema: {$ref: '#/components/schemas/OkResponse'}}}}}
  /v3/admin/ns/service/list:
    get:
      tags: [Services]
      summary: List the services of a namespace
      parameters:
        - {$ref: '#/components/parameters/ServiceNamespace'}
        - {name: groupNameParam, in: query, schema: {type: string}}
        - {name: serviceNameParam, in: query, schema: {type: string}}
        - {name: ignoreEmptyService, in: query, schema: {type: boolean}}
        - {name: withInstances, in: query, schema: {type: boolean}}
        - {name: pageNo, in: query, schema: {type: integer}}
        - {name: pageSize, in: query, schema: {type: integer}}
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
                    required: [totalCount, pageNumber, pagesAvailable, pageItems]
                    properties:
                      totalCount: {type: integer}
                      pageNumber: {type: integer}
                      pagesAvailable: {type: integer}
                      pageItems: {type: array, items: {type: object, additionalProperties: true}}
  /v3/admin/ns/service/subscribers:
    get:
      tags: [Services]
      summary: List the subscribers of a service
      parameters:
        - {$ref: '#/components/parameters/ServiceNamespace'}
        - {$ref: '#/components/parameters/ServiceGroup'}
        - {$ref: '#/components/parameters/ServiceName'}
        - {name: pageNo, in: query, schema: {type: integer}}
        - {name: pageSize, in: query, schema: {type: integer}}
        - {name: aggregation, in: query, description: Whether to query the other members (default true), schema: {type: boolean}}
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
                    required: [totalCount, pageNumber, pagesAvailable, pageItems]
                    properties:
                      totalCount: {type: integer}
                      pageNumber: {type: integer}
                      pagesAvailable: {type: integer}
                      pageItems:
                        type: array
                        items:
                          type: object
                          required: [namespaceId, groupName, serviceName, ip, port, agent, appName, address]
                          properties:
                            namespaceId: {type: string}
                            groupName: {type: string}
                            serviceName: {type: string}
                            ip: {type: string}
                            port: {type: integer}
                            agent: {type: string}
                            appName: {type: string}
                            address: {type: string}
                      missingMembers:
                        type: array
                        items: {$ref: '#/components/schemas/MissingMember'}
                        description: Present only if the result is incomplete
  /v3/admin/ns/service/selector/types:
    get:
      tags: [Services]
      summary: List the selector types
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: array, items: {type: string}}}}}}}}
  /v3/admin/ns/cluster:
    put:
      tags: [Services]
      summary: Replace the health check and metadata of a service cluster
      requestBody:
        required: true
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [serviceName, clusterName, checkPort, useInstancePort4Check, healthChecker]
              properties:
                namespaceId: {type: string}
                groupName: {type: string}
                serviceName: {type: string}
                clusterName: {type: string}
                checkPort: {type: integer}
                useInstancePort4Check: {type: boolean}
                healthChecker: {type: string, description: A JSON object with type and the settings; ****** keeps a stored secret}
                metadata: {type: string, description: A JSON object}
      responses: {'200': {description: Success, content: {application/json: {schema: {$ref: '#/components/schemas/OkResponse'}}}}}
  /v3/admin/ns/instance:
    get:
      tags: [Services]
      summary: Get an instance
      parameters:
        - {$ref: '#/components/parameters/ServiceNamespace'}
        - {$ref: '#/components/parameters/ServiceGroup'}
        - {$ref: '#/components/parameters/ServiceName'}
        - {$ref: '#/components/parameters/InstanceIp'}
        - {$ref: '#/components/parameters/InstancePort'}
        - {name: clusterName, in: query, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, additionalProperties: true}}}}}}}
    post:
      tags: [Services]
      summary: Register an instance
      requestBody:
        required: true
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [serviceName, ip, port]
              properties:
                namespaceId: {type: string}
                groupName: {type: string}
                serviceName: {type: string}
                ip: {type: string}
                port: {type: integer}
                clusterName: {type: string}
                ephemeral: {type: boolean}
                weight: {type: number}
                healthy: {type: boolean}
                enabled: {type: boolean}
                metadata: {type: string, description: A JSON object}
      responses: {'200': {description: Success, content: {application/json: {schema: {$ref: '#/components/schemas/OkResponse'}}}}}
    put:
      tags: [Services]
      summary: 'Replace the weight, enabled flag and metadata of an instance'
      requestBody:
        required: true
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [serviceName, ip, port]
              properties:
                namespaceId: {type: string}
                groupName: {type: string}
                serviceName: {type: string}
                ip: {type: string}
                port: {type: integer}
                clusterName: {type: string}
                ephemeral: {type: boolean}
                weight: {type: number}
                healthy: {type: boolean}
                enabled: {type: boolean}
                metadata: {type: string, description: A JSON object}
      responses: {'200': {description: Success, content: {application/json: {schema: {$ref: '#/components/schemas/OkResponse'}}}}}
    delete:
      tags: [Services]
      summary: Deregister an instance
      parameters:
        - {$ref: '#/components/parameters/ServiceNamespace'}
        - {$ref: '#/components/parameters/ServiceGroup'}
        - {$ref: '#/components/parameters/ServiceName'}
        - {$ref: '#/components/parameters/InstanceIp'}
        - {$ref: '#/components/parameters/InstancePort'}
        - {name: clusterName, in: query, schema: {type: string}}
        - {name: ephemeral, in: query, schema: {type: boolean}}
      responses: {'200': {description: Success, content: {application/json: {schema: {$ref: '#/components/schemas/OkResponse'}}}}}
  /v3/admin/ns/instance/partial:
    put:
      tags: [Services]
      summary: Update the given fields of an instance
      requestBody:
        required: true
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [serviceName, ip, port]
              properties:
                namespaceId: {type: string}
                groupName: {type: string}
                serviceName: {type: string}
                ip: {type: string}
                port: {type: integer}
                clusterName: {type: string}
                ephemeral: {type: boolean}
                weight: {type: number}
                enabled: {type: boolean}
                metadata: {type: string, description: 'A JSON object; it overrides keys that the client registered, but cannot remove them'}
      responses: {'200': {description: Success, content: {application/json: {schema: {$ref: '#/components/schemas/OkResponse'}}}}}
  /v3/admin/ns/instance/list:
    get:
      tags: [Services]
      summary: List the instances of a service cluster with their actual health
      parameters:
        - {$ref: '#/components/parameters/ServiceNamespace'}
        - {$ref: '#/components/parameters/ServiceGroup'}
        - {$ref: '#/components/parameters/ServiceName'}
        - {name: clusterName, in: query, schema: {type: string}}
        - {name: healthyOnly, in: query, schema: {type: boolean}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: array, items: {type: object, additionalProperties: true}}}}}}}}
  /v3/admin/ns/instance/metadata/batch:
    put:
      tags: [Services]
      summary: Set metadata keys on many instances
      requestBody:
        required: true
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [serviceName, metadata]
              properties:
                namespaceId: {type: string}
                groupName: {type: string}
                serviceName: {type: string}
                instances: {type: string, description: 'A JSON array of objects with ip, port and clusterName; all instances if omitted'}
                metadata: {type: string, description: A JSON object}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, required: [updated], properties: {updated: {type: array, items: {type: string}}}}}}}}}}
    delete:
      tags: [Services]
      summary: Remove metadata keys from many instances
      parameters:
        - {$ref: '#/components/parameters/ServiceNamespace'}
        - {$ref: '#/components/parameters/ServiceGroup'}
        - {$ref: '#/components/parameters/ServiceName'}
        - {name: instances, in: query, description: 'A JSON array of objects with ip, port and clusterName; all instances if omitted', schema: {type: string}}
        - {name: metadata, in: query, required: true, description: A JSON object, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, required: [updated], properties: {updated: {type: array, items: {type: string}}}}}}}}}}
  /v3/admin/ns/health/instance:
    put:
      tags: [Services]
      summary: Set the health of a persistent instance whose checker is NONE
      requestBody:
        required: true
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [serviceName, ip, port, healthy]
              properties:
                namespaceId: {type: string}
                groupName: {type: string}
                serviceName: {type: string}
                ip: {type: string}
                port: {type: integer}
                clusterName: {type: string}
                healthy: {type: boolean}
      responses: {'200': {description: Success, content: {application/json: {schema: {$ref: '#/components/schemas/OkResponse'}}}}}
  /v3/admin/ns/health/checkers:
    get:
      tags: [Services]
      summary: List the checker types with their default settings
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, additionalProperties: {$ref: '#/components/schemas/HealthChecker'}}}}}}}}
  /v3/admin/ns/client:
    get:
      tags: [Clients]
      summary: Get a client in the format of Nacos
      parameters: [{name: clientId, in: query, required: true, schema: {type: string}}]
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, additionalProperties: true}}}}}}}
  /v3/admin/ns/client/list:
    get:
      tags: [Clients]
      summary: List the ids of the clients that this member knows
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: array, items: {type: string}}}}}}}}
  /v3/admin/ns/client/distro:
    get:
      tags: [Clients]
      summary: Get the member that is responsible for an address
      parameters: [{$ref: '#/components/parameters/InstanceIp'}, {$ref: '#/components/parameters/InstancePort'}]
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, additionalProperties: true}}}}}}}
  /v3/admin/ns/client/publish/list:
    get:
      tags: [Clients]
      summary: List the instances of a client
      parameters: [{name: clientId, in: query, required: true, schema: {type: string}}]
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: array, items: {type: object, additionalProperties: true}}}}}}}}
  /v3/admin/ns/client/subscribe/list:
    get:
      tags: [Clients]
      summary: List the subscriptions of a client on this member
      parameters: [{name: clientId, in: query, required: true, schema: {type: string}}]
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: array, items: {type: object, additionalProperties: true}}}}}}}}
  /v3/admin/ns/client/service/publisher/list:
    get:
      tags: [Clients]
      summary: List the clients that publish a service
      parameters:
        - {$ref: '#/components/parameters/ServiceNamespace'}
        - {$ref: '#/components/parameters/ServiceGroup'}
        - {$ref: '#/components/parameters/ServiceName'}
        - {name: ip, in: query, schema: {type: string}}
        - {name: port, in: query, schema: {type: integer}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: array, items: {type: object, additionalProperties: true}}}}}}}}
  /v3/admin/ns/client/service/subscriber/list:
    get:
      tags: [Clients]
      summary: List the clients that subscribe to a service on this member
      parameters:
        - {$ref: '#/components/parameters/ServiceNamespace'}
        - {$ref: '#/components/parameters/ServiceGroup'}
        - {$ref: '#/components/parameters/ServiceName'}
        - {name: ip, in: query, schema: {type: string}}
        - {name: port, in: query, schema: {type: integer}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: array, items: {type: object, additionalProperties: true}}}}}}}}
  /v3/admin/ns/ops/switches:
    get:
      tags: [Node]
      summary: Get the naming switches
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, additionalProperties: true}}}}}}}
    put:
      tags: [Node]
      summary: Set a naming switch
      requestBody:
        required: true
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [entry, value]
              properties: {entry: {type: string}, value: {type: string}, debug: {type: boolean, description: On this member only}}
      responses: {'200': {description: Success, content: {application/json: {schema: {$ref: '#/components/schemas/OkResponse'}}}}}
  /v3/admin/ns/ops/metrics:
    get:
      tags: [Node]
      summary: Get the naming status and counts
      parameters: [{name: onlyStatus, in: query, schema: {type: boolean}}]
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, additionalProperties: true}}}}}}}
components:
  parameters:
    ServiceNamespace: {name: namespaceId, in: query, description: Default public, schema: {type: string}}
    ServiceGroup: {name: groupName, in: query, description: Default DEFAULT_GROUP, schema: {type: string}}
    ServiceName: {name: serviceName, in: query, required: true, schema: {type: string}}
    InstanceIp: {name: ip, in: query, required: true, schema: {type: string}}
    InstancePort: {name: port, in: query, required: true, schema: {type: integer}}
  schemas:
    OkResponse: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: string}}}
    ServiceSummary:
      type: object
      required: [namespaceId, groupName, serviceName, ephemeral, status, total, healthy, effectiveHealthy, disabled, protected, primaries, subscribers, checkers]
      properties:
        namespaceId: {type: string}
        groupName: {type: string}
        serviceName: {type: string}
        ephemeral: {type: boolean}
        status:
          type: string
          enum: [healthy, degraded, down, empty]
          description: By the actual health of the enabled instances; empty if there are none
        total: {type: integer, description: All instances}
        healthy: {type: integer, description: Enabled and actually healthy}
        effectiveHealthy: {type: integer, description: Enabled and reported to clients as healthy}
        disabled: {type: integer}
        protected: {type: boolean, description: Whether the protection threshold makes clients see unhealthy instances as healthy}
        primaries: {type: [integer, 'null'], description: 'Enabled, healthy instances with a confirmed role primary; null unless the service has the metadata muster.single-primary=true'}
        subscribers: {type: integer, description: 'Of all members, up to 5 s old; a UDP client counts at each member that it polls'}
        checkers: {type: array, items: {type: string}, description: The checker types in use}
    ServiceDetail:
      type: object
      required: [service, protectThreshold, metadata, selector, writable, clusters, instances]
      properties:
        service: {$ref: '#/components/schemas/ServiceSummary'}
        protectThreshold: {type: number}
        metadata: {type: object, additionalProperties: {type: string}}
        selector:
          type: object
          required: [type, contextType]
          properties: {type: {type: string}, contextType: {type: string}, expression: {type: string}, labels: {type: array, items: {type: string}}}
        writable: {type: boolean, description: Whether the caller may change it}
        clusters: {type: array, items: {$ref: '#/components/schemas/ServiceCluster'}, description: Those with instances or stored settings}
        instances: {type: array, items: {$ref: '#/components/schemas/ServiceInstance'}, description: Sorted by address}
        missingMembers: {type: array, items: {$ref: '#/components/schemas/MissingMember'}, description: Present only if the result is incomplete}
    ServiceCluster:
      type: object
      required: [name, instances, checked, healthChecker, source, checkPort, useInstancePort, metadata]
      properties:
        name: {type: string}
        instances: {type: integer}
        checked: {type: boolean, description: Whether its instances are probed. Ephemeral ones are only by a saved or named check}
        healthChecker: {$ref: '#/components/schemas/HealthChecker', description: Only the type for a named check}
        source: {$ref: '#/components/schemas/CheckSource'}
        checkPort: {type: integer}
        useInstancePort: {type: boolean}
        metadata: {type: object, additionalProperties: {type: string}}
    HealthChecker:
      type: object
      description: The type and its settings. Secrets are ******
      required: [type]
      properties: {type: {type: string}}
      additionalProperties: true
    ServiceInstance:
      type: object
      required: [ip, port, clusterName, weight, enabled, ephemeral, healthy, effectiveHealthy, metadata, cause]
      properties:
        ip: {type: string}
        port: {type: integer}
        clusterName: {type: string}
        weight: {type: number}
        enabled: {type: boolean}
        ephemeral: {type: boolean}
        healthy: {type: boolean, description: Actual health}
        effectiveHealthy: {type: boolean, description: 'As reported to clients, if it is enabled'}
        metadata: {type: object, additionalProperties: {type: string}}
        cause:
          oneOf: [{$ref: '#/components/schemas/InstanceCause'}, {type: 'null'}]
          description: 'Null if it is healthy, or the responsible member did not respond'
    InstanceCause:
      type: object
      description: 'Why an instance is unhealthy. check: its health check fails. damping: it passes, but flap damping holds it. pending: it has not passed enough checks yet. heartbeat: heartbeats stopped. client: its client registered it as unhealthy. manual: it is not checked, and was set to unhealthy'
      required: [kind, since, checker, code, message]
      properties:
        kind: {type: string, enum: [check, damping, pending, heartbeat, client, manual]}
        since: {type: [integer, 'null'], description: 'The first failed check in a row, or the last heartbeat'}
        checker: {type: [string, 'null']}
        code: {type: [string, 'null'], description: Of the last check}
        message: {type: [string, 'null'], description: Of the last check}
    Subscriber:
      type: object
      required: [clientId, ip, port, transport, app, agent, clusters, member, push]
      properties:
        clientId: {type: string}
        ip: {type: string}
        port: {type: integer, description: The UDP port; 0 for gRPC}
        transport: {type: string, enum: [grpc, udp]}
        app: {type: string}
        agent: {type: string}
        clusters: {type: string}
        member: {type: string}
        push: {oneOf: [{$ref: '#/components/schemas/PushState'}, {type: 'null'}], description: Null for UDP}
    PushState:
      type: object
      required: [state, since]
      properties:
        state:
          type: string
          enum: [acknowledged, pending, failing]
          description: 'Whether a push is outstanding, or the client has let pushes time out'
        since: {type: [integer, 'null'], description: Time of the change that the outstanding push reports}
    CheckTest:
      type: object
      required: [errors, result]
      properties:
        errors:
          type: array
          items:
            type: object
            required: [key, message]
            properties: {key: {type: string, description: Empty if it concerns the whole checker}, message: {type: string}}
          description: 'If there are any, the check did not run'
        result:
          type: [object, 'null']
          required: [outcome, code, message, facts, durationMillis, port, member]
          properties:
            outcome: {type: string, enum: [passed, warning, failed, failed-now, inconclusive]}
            code: {type: string}
            message: {type: string}
            facts: {type: object, additionalProperties: {type: string}}
            durationMillis: {type: integer}
            port: {type: integer, description: The port that was checked}
            member: {type: string}
    ClientSummary:
      type: object
      required: [clientId, transport, ip, port, app, agent, module, member, connectedAt, lastActiveAt, tls, instances, subscriptions]
      properties:
        clientId: {type: string}
        transport: {type: string, enum: [grpc, http]}
        ip: {type: string}
        port: {type: [integer, 'null']}
        app: {type: string}
        agent: {type: string}
        module: {type: string, description: 'naming or config, as the SDK reports it'}
        member: {type: string}
        connectedAt: {type: [integer, 'null']}
        lastActiveAt: {type: [integer, 'null']}
        tls: {type: boolean}
        user: {type: [string, 'null'], description: 'The user, or key:NAME, of a gRPC connection, if the caller may list that user'}
        loginEnded: {type: [string, 'null'], description: 'expired or revoked, if clients must log in and this login has ended'}
        instances: {type: integer}
        subscriptions: {type: integer}
    ClientDetail:
      type: object
      required: [client, labels, instances, subscriptions]
      properties:
        client: {$ref: '#/components/schemas/ClientSummary'}
        labels: {type: object, additionalProperties: {type: string}}
        instances:
          type: array
          items:
            type: object
            required: [namespaceId, groupName, serviceName, ip, port, clusterName]
            properties:
              namespaceId: {type: string}
              groupName: {type: string}
              serviceName: {type: string}
              ip: {type: string}
              port: {type: integer}
              clusterName: {type: string}
        subscriptions:
          type: array
          items:
            type: object
            required: [namespaceId, groupName, serviceName, clusters, push]
            properties:
              namespaceId: {type: string}
              groupName: {type: string}
              serviceName: {type: string}
              clusters: {type: string}
              push: {oneOf: [{$ref: '#/components/schemas/PushState'}, {type: 'null'}]}
        missingMembers: {type: array, items: {$ref: '#/components/schemas/MissingMember'}, description: Present only if the result is incomplete}
    InstanceExplanation:
      type: object
      required: [ip, port, clusterName, healthy, enabled, ephemeral, time, judgedHere, judgedBy, checker, profile, silentMillis, probe]
      properties:
        ip: {type: string}
        port: {type: integer}
        clusterName: {type: string}
        healthy: {type: boolean}
        enabled: {type: boolean}
        ephemeral: {type: boolean}
        time: {type: integer}
        judgedHere: {type: boolean}
        judgedBy: {type: [string, 'null'], description: The responsible member; null on a standalone node}
        checker: {type: [string, 'null'], description: Null if it is not checked}
        checkSource: {oneOf: [{$ref: '#/components/schemas/CheckSource'}, {type: 'null'}]}
        publishedFacts: {type: object, additionalProperties: {type: string}}
        factsStale: {type: boolean}
        overrides: {$ref: '#/components/schemas/InstanceOverrides'}
        registered: {$ref: '#/components/schemas/InstanceValues'}
        profile: {$ref: '#/components/schemas/CheckProfile'}
        silentMillis: {type: [integer, 'null'], description: Since the last heartbeat or registration}
        probe:
          oneOf: [{$ref: '#/components/schemas/ProbeState'}, {type: 'null'}]
          description: 'Null if it is not checked, or the responsible member did not respond'
        protection:
          type: object
          required: [mode, reached]
          properties:
            mode: {type: string, enum: [nacos, strict, 'off']}
            reached: {type: boolean}
            threshold: {type: number}
            healthy: {type: integer}
            of: {type: integer}
        effectiveHealthy: {type: boolean}
        list:
          type: object
          required: [shown, leftOutBy]
          properties: {shown: {type: boolean}, leftOutBy: {type: [string, 'null'], enum: [clusters, disabled, unhealthy, null]}}
        missingMembers: {type: array, items: {$ref: '#/components/schemas/MissingMember'}, description: Present only if the result is incomplete}
    CheckProfile:
      type: object
      description: Durations are in milliseconds
      required: [rise, fall, minInterval, maxInterval, factor, timeout, firstDelay, firstSpread, jitter, secondOpinions, flapHalfLife, flapSuppress, flapReuse]
      properties:
        rise: {$ref: '#/components/schemas/CheckParameter'}
        fall: {$ref: '#/components/schemas/CheckParameter'}
        minInterval: {$ref: '#/components/schemas/CheckParameter'}
        maxInterval: {$ref: '#/components/schemas/CheckParameter'}
        factor: {$ref: '#/components/schemas/CheckParameter'}
        timeout: {$ref: '#/components/schemas/CheckParameter'}
        firstDelay: {$ref: '#/components/schemas/CheckParameter'}
        firstSpread: {$ref: '#/components/schemas/CheckParameter'}
        jitter: {$ref: '#/components/schemas/CheckParameter'}
        secondOpinions: {$ref: '#/components/schemas/CheckParameter'}
        flapHalfLife: {$ref: '#/components/schemas/CheckParameter'}
        flapSuppress: {$ref: '#/components/schemas/CheckParameter'}
        flapReuse: {$ref: '#/components/schemas/CheckParameter'}
    CheckParameter:
      type: object
      required: [value, source]
      properties: {value: {type: number}, source: {type: string, description: Where it is set}}
    ProbeState:
      type: object
      required: [passes, failures, intervalMillis, runs, inconclusive, latenessMillis, contested, last, history, damping]
      properties:
        passes: {type: integer, description: In a row}
        failures: {type: integer, description: In a row}
        intervalMillis: {type: integer}
        runs: {type: integer}
        inconclusive: {type: integer}
        latenessMillis: {type: integer}
        contested: {type: integer, description: Failures that other members did not confirm}
        last:
          type: [object, 'null']
          required: [time, outcome, code, message, facts]
          properties:
            time: {type: integer}
            outcome: {type: string, enum: [passed, warning, failed, failed-now, inconclusive]}
            code: {type: string}
            message: {type: string}
            facts: {type: object, additionalProperties: {type: string}}
        history:
          type: array
          items:
            type: object
            required: [outcome, code, count, since, until]
            properties:
              outcome: {type: string, enum: [passed, warning, failed, failed-now, inconclusive]}
              code: {type: string}
              count: {type: integer}
              since: {type: integer}
              until: {type: integer}
          description: Newest first
        damping:
          type: object
          required: [held, penalty, heldForMillis]
          properties: {held: {type: boolean}, penalty: {type: number}, heldForMillis: {type: [integer, 'null']}}
    ListExplanation:
      type: object
      required: [namespaceId, groupName, serviceName, known, shown, steps, instances, subscriber, query]
      properties:
        namespaceId: {type: string}
        groupName: {type: string}
        serviceName: {type: string}
        known: {type: integer}
        shown: {type: integer}
        steps: {type: array, items: {$ref: '#/components/schemas/ListStep'}}
        instances:
          type: array
          items:
            type: object
            required: [ip, port, clusterName, healthy, enabled, shown, shownHealthy, leftOutBy]
            properties:
              ip: {type: string}
              port: {type: integer}
              clusterName: {type: string}
              healthy: {type: boolean}
              enabled: {type: boolean}
              shown: {type: boolean}
              shownHealthy: {type: [boolean, 'null']}
              leftOutBy: {type: [string, 'null'], enum: [clusters, disabled, unhealthy, filter, null]}
        subscriber:
          type: object
          required: [ip, app, agent, subscriptions, member]
          properties:
            ip: {type: string}
            app: {type: string}
            agent: {type: string}
            subscriptions: {type: integer}
            member: {type: [string, 'null']}
        query: {type: object, required: [clusters, healthyOnly], properties: {clusters: {type: string}, healthyOnly: {type: boolean}}}
        missingMembers: {type: array, items: {$ref: '#/components/schemas/MissingMember'}, description: Present only if the result is incomplete}
    ListStep:
      type: object
      description: 'The step protection has mode to of; the step filter, present if one is bound, has plugin to fault'
      required: [step, left]
      properties:
        step: {type: string, enum: [clusters, disabled, unhealthy, protection, filter]}
        left: {type: integer}
        leftOut: {type: integer}
        mode: {type: string, enum: [nacos, strict, 'off']}
        reached: {type: boolean}
        threshold: {type: number}
        healthy: {type: integer}
        of: {type: integer}
        plugin: {type: string}
        version: {type: string}
        scope: {type: string}
        settings: {type: object, additionalProperties: {type: string}}
        timeoutMillis: {type: integer}
        network: {type: [string, 'null']}
        labels: {type: object, additionalProperties: {type: string}}
        connectionLabels: {}
        asked: {type: object, additionalProperties: true}
        onFault: {type: string, enum: [all, none, last]}
        all: {type: boolean}
        fault:
          type: object
          required: [code, policy, lastAnswerKnown]
          properties: {code: {type: string}, policy: {type: string}, lastAnswerKnown: {type: boolean}}
