# The routes behind `muster service`, `muster instance` and `muster apply`.
paths:
  /v3/admin/muster/service-state:
    get:
      tags: [Services]
      summary: Get a service with its checks and all instances
      parameters:
        - {$ref: '#/components/parameters/ServiceNamespace'}
        - {$ref: '#/components/parameters/ServiceGroup'}
        - {$ref: '#/components/parameters/ServiceName'}
        - {name: registered, in: query, description: "Add each persistent instance as it was registered", schema: {type: boolean}}
        - {name: overrides, in: query, description: "Add the overrides of each instance, and its registration if it has any", schema: {type: boolean}}
        - {name: consistency, in: query, schema: {type: string, enum: [local, strong]}}
      responses:
        '200':
          description: The service, or null if it does not exist
          content:
            application/json:
              schema:
                type: object
                required: [code, message, data]
                properties:
                  code: {type: integer}
                  message: {type: string}
                  data: {oneOf: [{$ref: '#/components/schemas/ServiceState'}, {type: 'null'}]}
  /v3/admin/muster/check/validate:
    post:
      tags: [Services]
      summary: Validate a health checker without storing it
      parameters:
        - {$ref: '#/components/parameters/ServiceNamespace'}
        - {$ref: '#/components/parameters/ServiceGroup'}
        - {$ref: '#/components/parameters/ServiceName'}
        - {name: clusterName, in: query, schema: {type: string, default: DEFAULT}}
        - {name: healthChecker, in: query, required: true, description: A JSON object with a type, schema: {type: string}}
      responses:
        '200':
          description: The checker is valid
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
                    required: [stored]
                    properties: {stored: {type: boolean, description: Whether it equals the stored checker}}
  /v3/admin/muster/check:
    delete:
      tags: [Services]
      summary: Remove the stored settings of a service cluster, so that its named or default check applies
      parameters:
        - {$ref: '#/components/parameters/ServiceNamespace'}
        - {$ref: '#/components/parameters/ServiceGroup'}
        - {$ref: '#/components/parameters/ServiceName'}
        - {name: clusterName, in: query, schema: {type: string, default: DEFAULT}}
      responses:
        '200':
          description: Success
          content: {application/json: {schema: {$ref: '#/components/schemas/OkResponse'}}}
  /v3/admin/muster/overrides:
    delete:
      tags: [Services]
      summary: Remove the overrides of an instance, so that the values of its client apply
      parameters:
        - {$ref: '#/components/parameters/ServiceNamespace'}
        - {$ref: '#/components/parameters/ServiceGroup'}
        - {$ref: '#/components/parameters/ServiceName'}
        - {$ref: '#/components/parameters/InstanceIp'}
        - {$ref: '#/components/parameters/InstancePort'}
        - {name: clusterName, in: query, schema: {type: string, default: DEFAULT}}
        - {name: fields, in: query, description: 'Any of enabled, weight and metadata, separated by commas (default: all)', schema: {type: string}}
      responses:
        '200':
          description: Success
          content: {application/json: {schema: {$ref: '#/components/schemas/OkResponse'}}}
components:
  schemas:
    InstanceOverrides:
      type: object
      description: The values that operators set, which take precedence over the registered ones
      properties:
        weight: {type: number}
        enabled: {type: boolean}
        metadata: {type: object, additionalProperties: {type: string}}
    CheckSource:
      type: object
      required: [kind]
      properties:
        kind: {type: string, enum: [api, named, default]}
        name: {type: string, description: Name of the named check}
        rule: {type: string, description: Scope of the rule that binds it}
        overrides: {type: string, description: The named check that would apply without the one from the API}
    InstanceValues:
      type: object
      required: [weight, enabled, metadata]
      properties:
        weight: {type: number}
        enabled: {type: boolean}
        metadata: {type: object, additionalProperties: {type: string}}
    ServiceState:
      type: object
      required: [namespaceId, groupName, serviceName, ephemeral, protectThreshold, metadata, selector, checks, instances]
      properties:
        namespaceId: {type: string}
        groupName: {type: string}
        serviceName: {type: string}
        ephemeral: {type: boolean}
        protectThreshold: {type: number}
        metadata: {type: object, additionalProperties: {type: string}}
        selector: {type: object, additionalProperties: true}
        checks:
          type: array
          items:
            type: object
            required: [clusterName, healthChecker, port, metadata, source, facts, metrics]
            properties:
              clusterName: {type: string}
              healthChecker: {type: object, additionalProperties: true}
              port: {type: [integer, 'null'], description: Null for the port of each instance}
              metadata: {type: object, additionalProperties: {type: string}}
              source: {$ref: '#/components/schemas/CheckSource'}
              facts: {type: array, items: {type: string}}
              metrics: {type: array, items: {type: string}}
        instances:
          type: array
          items:
            type: object
            required: [ip, port, clusterName, healthy, weight, enabled, metadata]
            properties:
              ip: {type: string}
              port: {type: integer}
              clusterName: {type: string}
              healthy: {type: boolean}
              weight: {type: number}
              enabled: {type: boolean}
              metadata: {type: object, additionalProperties: {type: string}}
              registered: {$ref: '#/components/schemas/InstanceValues'}
              overrides: {$ref: '#/components/schemas/InstanceOverrides'}
