# The routes behind `muster import`.
paths:
  /v3/admin/muster/import:
    post:
      tags: [Import]
      summary: Compare a batch of items from another server with the stored data, and write them (administrators only)
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                dryRun: {type: boolean, description: Only compare}
                overwrite: {type: boolean, description: Also write conflicting items}
                planned: {type: object, additionalProperties: {type: integer}, description: "In a dry run, the value from the previous response, so that quotas count earlier batches"}
                configs: {type: array, maxItems: 1000, items: {type: object, description: "One of the keys namespace, version, history, delete and verify"}}
                access: {type: array, maxItems: 32, items: {type: object, description: "One of the keys user, role, permission, deleteUser, deleteRole and deletePermission"}}
      responses:
        '200':
          description: One result per item, those of configs first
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
                    required: [results, planned]
                    properties:
                      planned: {type: object, additionalProperties: {type: integer}}
                      results:
                        type: array
                        items:
                          type: object
                          required: [status]
                          properties:
                            status: {type: string, enum: [new, changed, unchanged, conflicting, refused, skipped]}
                            code: {type: string, description: Identifies the reason}
                            message: {type: string, description: The validation error of a refused item}
  /v3/admin/muster/import/cluster:
    get:
      tags: [Import]
      summary: Get the id of the cluster, to tell a source from the target
      responses:
        '200':
          description: The id, or null until the node has joined a cluster
          content:
            application/json:
              schema:
                type: object
                required: [code, message, data]
                properties:
                  code: {type: integer}
                  message: {type: string}
                  data: {type: object, required: [id], properties: {id: {type: [string, 'null']}}}
