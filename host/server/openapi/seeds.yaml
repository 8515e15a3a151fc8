# The route through which `muster import --follow` seeds ephemeral instances.
paths:
  /v3/admin/muster/seeds:
    put:
      tags: [Services]
      summary: List another registry's ephemeral instances on every member, until their providers register here
      description: >-
        Each entry is the complete list of a service; other services are not affected. A request has at most 8 MiB
        and 20,000 services or instances. The status is 503 unless every member applied it.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [services]
              additionalProperties: false
              properties:
                services: {type: array, items: {$ref: '#/components/schemas/SeededService'}}
                ttlMillis: {type: integer, minimum: 1, maximum: 600000, default: 120000, description: How long the seeds last without another request}
                graceMillis: {type: integer, minimum: 0, maximum: 60000, default: 10000, description: How long an earlier seed that is now omitted stays}
      responses:
        '200':
          description: Every member applied the request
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
                    required: [members, listed, moved, skipped]
                    properties:
                      members: {type: integer}
                      listed: {type: integer, description: Seeds of these services that this member lists}
                      moved: {type: integer, description: Instances whose providers have registered here}
                      skipped: {type: array, items: {$ref: '#/components/schemas/SkippedSeed'}}
components:
  schemas:
    SeededService:
      type: object
      required: [serviceName, instances]
      additionalProperties: false
      properties:
        namespaceId: {type: string, default: public}
        groupName: {type: string, default: DEFAULT_GROUP}
        serviceName: {type: string}
        instances:
          type: array
          items:
            type: object
            required: [ip, port]
            additionalProperties: false
            properties:
              ip: {type: string}
              port: {type: integer}
              clusterName: {type: string, default: DEFAULT}
              weight: {type: number, default: 1}
              healthy: {type: boolean, default: true}
              enabled: {type: boolean, default: true}
              metadata: {type: object, additionalProperties: {type: string}}
              instanceId: {type: [string, 'null']}
    SkippedSeed:
      type: object
      required: [namespaceId, groupName, serviceName, address, code, message]
      properties:
        namespaceId: {type: string}
        groupName: {type: string}
        serviceName: {type: string}
        address: {type: [string, 'null'], description: Null if the whole service was skipped}
        code: {type: string, enum: [invalid, persistent, full]}
        message: {type: string}
