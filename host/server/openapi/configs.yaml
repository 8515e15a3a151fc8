# Configurations and namespaces.
paths:
  /v3/admin/muster/configs:
    get:
      tags: [Configurations]
      summary: 'List or search the configurations of one namespace, or of all'
      parameters:
        - {name: namespaceId, in: query, description: Default all, schema: {type: string}}
        - {name: q, in: query, description: 'Part of the data id, group, application or a tag, in any case', schema: {type: string}}
        - {name: contents, in: query, description: 'Also search the contents, for at most 500 matches', schema: {type: boolean}}
        - {name: limit, in: query, description: 'Default 1000, at most 100000', schema: {type: integer}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, required: [total, truncated, items], properties: {total: {type: integer}, truncated: {type: boolean}, items: {type: array, items: {$ref: '#/components/schemas/ConfigSummary'}}}}}}}}}}
  /v3/admin/muster/configs/compare:
    get:
      tags: [Configurations]
      summary: Compare the configurations of two namespaces
      parameters:
        - {name: namespaceId, in: query, required: true, schema: {type: string}}
        - {name: targetNamespaceId, in: query, required: true, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: array, items: {$ref: '#/components/schemas/ComparedConfig'}}}}}}}}
  /v3/admin/muster/config:
    get:
      tags: [Configurations]
      summary: 'Get the versions of a configuration, and the content of one'
      description: A configuration that does not exist has no versions.
      parameters:
        - {name: namespaceId, in: query, description: Default public, schema: {type: string}}
        - {name: groupName, in: query, required: true, schema: {type: string}}
        - {name: dataId, in: query, required: true, schema: {type: string}}
        - {name: version, in: query, description: The name of a beta version. Default is the version for all clients, schema: {type: string}}
        - {name: consistency, in: query, schema: {type: string, enum: [default, strong]}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {$ref: '#/components/schemas/ConfigState'}}}}}}}
  /v3/admin/muster/config/check:
    post:
      tags: [Configurations]
      summary: Check the syntax of a content without publishing it
      parameters:
        - {name: namespaceId, in: query, description: Default public, schema: {type: string}}
        - {name: groupName, in: query, required: true, schema: {type: string}}
        - {name: dataId, in: query, required: true, schema: {type: string}}
      requestBody: {required: true, content: {application/x-www-form-urlencoded: {schema: {type: object, required: [content], properties: {content: {type: string}, type: {$ref: '#/components/schemas/ConfigType'}}}}}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {$ref: '#/components/schemas/ConfigCheck'}}}}}}}
  /v3/admin/muster/config/history:
    get:
      tags: [Configurations]
      summary: 'List the changes of a configuration, newest first'
      parameters:
        - {name: namespaceId, in: query, description: Default public, schema: {type: string}}
        - {name: groupName, in: query, required: true, schema: {type: string}}
        - {name: dataId, in: query, required: true, schema: {type: string}}
        - {name: limit, in: query, description: 'Default 100, at most 5000', schema: {type: integer}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, required: [total, items], properties: {total: {type: integer}, items: {type: array, items: {$ref: '#/components/schemas/ConfigChange'}}}}}}}}}}
  /v3/admin/muster/config/listeners:
    get:
      tags: [Configurations]
      summary: 'List the listeners of all members, and who would receive a publish with this rule'
      parameters:
        - {name: namespaceId, in: query, description: Default public, schema: {type: string}}
        - {name: groupName, in: query, required: true, schema: {type: string}}
        - {name: dataId, in: query, required: true, schema: {type: string}}
        - {name: betaIps, in: query, description: Addresses separated by commas, schema: {type: string}}
        - {name: tag, in: query, schema: {type: string}}
        - {name: grayLabels, in: query, description: 'Such as region=eu,zone=a', schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, required: [version, items], properties: {version: {type: string, description: The name of the version that the rule would publish}, items: {type: array, items: {$ref: '#/components/schemas/ConfigListener'}}, missingMembers: {type: array, items: {$ref: '#/components/schemas/MissingMember'}}}}}}}}}}
  /v3/admin/muster/explain/config:
    get:
      tags: [Configurations]
      summary: Explain which version a client receives
      parameters:
        - {name: namespaceId, in: query, description: Default public, schema: {type: string}}
        - {name: groupName, in: query, required: true, schema: {type: string}}
        - {name: dataId, in: query, required: true, schema: {type: string}}
        - {name: ip, in: query, schema: {type: string}}
        - {name: tag, in: query, schema: {type: string}}
        - {name: labels, in: query, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, additionalProperties: true}}}}}}}
  /v3/admin/muster/explain/listener:
    get:
      tags: [Configurations]
      summary: List the configurations that the clients at an address listen to
      parameters:
        - {name: ip, in: query, required: true, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, required: [ip, configs, silentMembers], properties: {ip: {type: string}, configs: {type: array, items: {$ref: '#/components/schemas/ListenedConfig'}}, silentMembers: {type: integer}, missingMembers: {type: array, items: {$ref: '#/components/schemas/MissingMember'}}}}}}}}}}
  /v3/admin/cs/config:
    get:
      tags: [Configurations]
      summary: Get a configuration
      parameters:
        - {name: namespaceId, in: query, description: Default public, schema: {type: string}}
        - {name: groupName, in: query, required: true, schema: {type: string}}
        - {name: dataId, in: query, required: true, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, additionalProperties: true}}}}}}}
    post:
      tags: [Configurations]
      summary: 'Publish a configuration, or a beta version of it'
      description: 'A conflict has the status 500 and the code 20005, as in Nacos.'
      parameters:
        - {name: namespaceId, in: query, description: Default public, schema: {type: string}}
        - {name: groupName, in: query, required: true, schema: {type: string}}
        - {name: dataId, in: query, required: true, schema: {type: string}}
      requestBody: {required: true, content: {application/x-www-form-urlencoded: {schema: {type: object, required: [content], properties: {content: {type: string}, type: {$ref: '#/components/schemas/ConfigType'}, appName: {type: string}, desc: {type: string}, configTags: {type: string}, keepNotes: {type: boolean, description: Keeps the description if the request has none}, casMd5: {type: string, description: Fails if the version exists with another MD5. Send 0 to create only}, betaIps: {type: string, description: Addresses separated by commas}, tag: {type: string}, grayLabels: {type: string, description: 'Such as region=eu,zone=a'}}}}}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: boolean}}}}}}}
    delete:
      tags: [Configurations]
      summary: 'Delete a configuration, or one beta version'
      parameters:
        - {name: namespaceId, in: query, description: Default public, schema: {type: string}}
        - {name: groupName, in: query, required: true, schema: {type: string}}
        - {name: dataId, in: query, required: true, schema: {type: string}}
        - {name: grayName, in: query, schema: {type: string}}
        - {name: mustExist, in: query, schema: {type: boolean}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: boolean}}}}}}}
  /v3/admin/cs/config/batch:
    delete:
      tags: [Configurations]
      summary: Delete configurations by id
      parameters:
        - {name: ids, in: query, required: true, description: Separated by commas, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: boolean}}}}}}}
  /v3/admin/cs/config/batchDelete:
    delete:
      tags: [Configurations]
      summary: Delete configurations by id
      parameters:
        - {name: ids, in: query, required: true, description: Separated by commas, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: boolean}}}}}}}
  /v3/admin/cs/config/beta:
    get:
      tags: [Configurations]
      summary: Get the beta version for a list of addresses
      parameters:
        - {name: namespaceId, in: query, description: Default public, schema: {type: string}}
        - {name: groupName, in: query, required: true, schema: {type: string}}
        - {name: dataId, in: query, required: true, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, additionalProperties: true}}}}}}}
    delete:
      tags: [Configurations]
      summary: Stop the beta version for a list of addresses
      parameters:
        - {name: namespaceId, in: query, description: Default public, schema: {type: string}}
        - {name: groupName, in: query, required: true, schema: {type: string}}
        - {name: dataId, in: query, required: true, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: boolean}}}}}}}
  /v3/admin/cs/config/clone:
    post:
      tags: [Configurations]
      summary: Copy configurations to a namespace
      description: A rejected clone has the status 200 and a code other than 0.
      parameters:
        - {name: namespaceId, in: query, required: true, schema: {type: string}}
        - {name: policy, in: query, schema: {type: string, enum: [ABORT, SKIP, OVERWRITE]}}
        - {name: dryRun, in: query, schema: {type: boolean}}
        - {name: createNamespace, in: query, schema: {type: boolean}}
      requestBody: {required: true, content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/CloneItem'}}}}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {$ref: '#/components/schemas/ImportReport'}}}}}}}
  /v3/admin/cs/config/export:
    get:
      tags: [Configurations]
      summary: Export configurations as a ZIP archive
      parameters:
        - {name: namespaceId, in: query, schema: {type: string}}
        - {name: groupName, in: query, schema: {type: string}}
        - {name: dataId, in: query, schema: {type: string}}
        - {name: appName, in: query, schema: {type: string}}
        - {name: ids, in: query, description: Separated by commas, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/zip: {schema: {type: string}}}}}
  /v3/admin/cs/config/export2:
    get:
      tags: [Configurations]
      summary: Export configurations as a ZIP archive
      parameters:
        - {name: namespaceId, in: query, schema: {type: string}}
        - {name: groupName, in: query, schema: {type: string}}
        - {name: dataId, in: query, schema: {type: string}}
        - {name: appName, in: query, schema: {type: string}}
        - {name: ids, in: query, description: Separated by commas, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/zip: {schema: {type: string}}}}}
  /v3/admin/cs/config/import:
    post:
      tags: [Configurations]
      summary: Import a ZIP archive
      description: A rejected import has the status 200 and a code other than 0.
      parameters:
        - {name: namespaceId, in: query, required: true, schema: {type: string}}
        - {name: policy, in: query, schema: {type: string, enum: [ABORT, SKIP, OVERWRITE]}}
        - {name: dryRun, in: query, schema: {type: boolean}}
        - {name: createNamespace, in: query, schema: {type: boolean}}
      requestBody: {required: true, content: {multipart/form-data: {schema: {type: object, required: [file], properties: {file: {type: string, contentMediaType: application/zip}}}}}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {$ref: '#/components/schemas/ImportReport'}}}}}}}
  /v3/admin/cs/config/list:
    get:
      tags: [Configurations]
      summary: List configurations in the format of Nacos
      parameters:
        - {name: namespaceId, in: query, schema: {type: string}}
        - {name: groupName, in: query, schema: {type: string}}
        - {name: dataId, in: query, schema: {type: string}}
        - {name: appName, in: query, schema: {type: string}}
        - {name: configTags, in: query, schema: {type: string}}
        - {name: type, in: query, schema: {type: string}}
        - {name: configDetail, in: query, description: A pattern for the content, schema: {type: string}}
        - {name: search, in: query, schema: {type: string, enum: [blur, accurate]}}
        - {name: pageNo, in: query, schema: {type: integer}}
        - {name: pageSize, in: query, schema: {type: integer}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, additionalProperties: true}}}}}}}
  /v3/admin/cs/config/searchDetail:
    get:
      tags: [Configurations]
      summary: List configurations in the format of Nacos
      parameters:
        - {name: namespaceId, in: query, schema: {type: string}}
        - {name: groupName, in: query, schema: {type: string}}
        - {name: dataId, in: query, schema: {type: string}}
        - {name: appName, in: query, schema: {type: string}}
        - {name: configTags, in: query, schema: {type: string}}
        - {name: type, in: query, schema: {type: string}}
        - {name: configDetail, in: query, description: A pattern for the content, schema: {type: string}}
        - {name: search, in: query, schema: {type: string, enum: [blur, accurate]}}
        - {name: pageNo, in: query, schema: {type: integer}}
        - {name: pageSize, in: query, schema: {type: integer}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, additionalProperties: true}}}}}}}
  /v3/admin/cs/config/listener:
    get:
      tags: [Configurations]
      summary: List the listeners of a configuration in the format of Nacos
      parameters:
        - {name: namespaceId, in: query, description: Default public, schema: {type: string}}
        - {name: groupName, in: query, required: true, schema: {type: string}}
        - {name: dataId, in: query, required: true, schema: {type: string}}
        - {name: aggregation, in: query, schema: {type: boolean}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, additionalProperties: true}}}}}}}
  /v3/admin/cs/config/listener/ip:
    get:
      tags: [Configurations]
      summary: List what an address listens to in the format of Nacos
      parameters:
        - {name: ip, in: query, required: true, schema: {type: string}}
        - {name: namespaceId, in: query, schema: {type: string}}
        - {name: all, in: query, schema: {type: boolean}}
        - {name: aggregation, in: query, schema: {type: boolean}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, additionalProperties: true}}}}}}}
  /v3/admin/cs/listener:
    get:
      tags: [Configurations]
      summary: List what an address listens to in the format of Nacos
      parameters:
        - {name: ip, in: query, required: true, schema: {type: string}}
        - {name: namespaceId, in: query, schema: {type: string}}
        - {name: all, in: query, schema: {type: boolean}}
        - {name: aggregation, in: query, schema: {type: boolean}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, additionalProperties: true}}}}}}}
  /v3/admin/cs/config/metadata:
    put:
      tags: [Configurations]
      summary: Change the description and the tags
      parameters:
        - {name: namespaceId, in: query, description: Default public, schema: {type: string}}
        - {name: groupName, in: query, required: true, schema: {type: string}}
        - {name: dataId, in: query, required: true, schema: {type: string}}
      requestBody: {required: true, content: {application/x-www-form-urlencoded: {schema: {type: object, properties: {desc: {type: string}, configTags: {type: string}}}}}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: boolean}}}}}}}
  /v3/admin/cs/history:
    get:
      tags: [Configurations]
      summary: Get a history record with its content
      parameters:
        - {name: namespaceId, in: query, description: Default public, schema: {type: string}}
        - {name: groupName, in: query, required: true, schema: {type: string}}
        - {name: dataId, in: query, required: true, schema: {type: string}}
        - {name: nid, in: query, required: true, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, required: [id, md5, type, content, encryptedDataKey, modifyTime], properties: {id: {type: string}, md5: {type: string}, type: {$ref: '#/components/schemas/ConfigType'}, content: {type: string}, encryptedDataKey: {type: string}, modifyTime: {type: integer}}}}}}}}}
  /v3/admin/cs/history/configs:
    get:
      tags: [Configurations]
      summary: List the configurations of a namespace
      parameters:
        - {name: namespaceId, in: query, required: true, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: array, items: {type: object, additionalProperties: true}}}}}}}}
  /v3/admin/cs/history/list:
    get:
      tags: [Configurations]
      summary: List history records in the format of Nacos
      parameters:
        - {name: namespaceId, in: query, description: Default public, schema: {type: string}}
        - {name: groupName, in: query, required: true, schema: {type: string}}
        - {name: dataId, in: query, required: true, schema: {type: string}}
        - {name: pageNo, in: query, schema: {type: integer}}
        - {name: pageSize, in: query, schema: {type: integer}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, additionalProperties: true}}}}}}}
  /v3/admin/cs/history/previous:
    get:
      tags: [Configurations]
      summary: Get the previous version
      parameters:
        - {name: namespaceId, in: query, description: Default public, schema: {type: string}}
        - {name: groupName, in: query, required: true, schema: {type: string}}
        - {name: dataId, in: query, required: true, schema: {type: string}}
        - {name: id, in: query, required: true, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, additionalProperties: true}}}}}}}
  /v3/admin/cs/ops/localCache:
    post:
      tags: [Configurations]
      summary: Wait until this member has applied all writes
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: string}}}}}}}
  /v3/admin/cs/capacity:
    get:
      tags: [Namespaces]
      summary: Get the quota of a namespace or group
      parameters:
        - {name: namespaceId, in: query, schema: {type: string}}
        - {name: groupName, in: query, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, additionalProperties: true}}}}}}}
    post:
      tags: [Namespaces]
      summary: Set the quota of a namespace or group
      parameters:
        - {name: namespaceId, in: query, schema: {type: string}}
        - {name: groupName, in: query, schema: {type: string}}
        - {name: quota, in: query, schema: {type: integer}}
        - {name: maxSize, in: query, schema: {type: integer}}
        - {name: maxAggrCount, in: query, schema: {type: integer}}
        - {name: maxAggrSize, in: query, schema: {type: integer}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: boolean}}}}}}}
  /v3/admin/core/namespace:
    get:
      tags: [Namespaces]
      summary: Get a namespace
      parameters:
        - {name: namespaceId, in: query, required: true, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {$ref: '#/components/schemas/Namespace'}}}}}}}
    post:
      tags: [Namespaces]
      summary: Create a namespace
      requestBody: {required: true, content: {application/x-www-form-urlencoded: {schema: {type: object, required: [namespaceName], properties: {namespaceId: {type: string, description: Default a random UUID}, namespaceName: {type: string}, namespaceDesc: {type: string}}}}}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: boolean}}}}}}}
    put:
      tags: [Namespaces]
      summary: Change the name and description of a namespace
      requestBody: {required: true, content: {application/x-www-form-urlencoded: {schema: {type: object, required: [namespaceId, namespaceName], properties: {namespaceId: {type: string}, namespaceName: {type: string}, namespaceDesc: {type: string}}}}}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: boolean}}}}}}}
    delete:
      tags: [Namespaces]
      summary: Delete a namespace
      parameters:
        - {name: namespaceId, in: query, required: true, schema: {type: string}}
        - {name: force, in: query, description: 'Also if it has services or configurations, which remain', schema: {type: boolean}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: boolean}}}}}}}
  /v3/admin/core/namespace/check:
    get:
      tags: [Namespaces]
      summary: 'Return 1 if a namespace was created, and 0 otherwise'
      parameters:
        - {name: namespaceId, in: query, required: true, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: integer}}}}}}}
  /v3/admin/core/namespace/list:
    get:
      tags: [Namespaces]
      summary: 'List the namespaces, including those that clients use without creating them'
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: array, items: {$ref: '#/components/schemas/Namespace'}}}}}}}}
components:
  schemas:
    ConfigType: {type: string, enum: [text, json, xml, yaml, html, properties, toml, unset]}
    ConfigSummary:
      type: object
      required: [id, namespaceId, groupName, dataId, type, modified]
      properties:
        id: {type: string}
        namespaceId: {type: string}
        groupName: {type: string}
        dataId: {type: string}
        type: {$ref: '#/components/schemas/ConfigType'}
        modified: {type: integer}
        user: {type: string}
        appName: {type: string}
        betas: {type: integer, description: The number of beta versions}
        betaOnly: {type: boolean, description: There is no version for all clients}
        match: {$ref: '#/components/schemas/ConfigLineMatch'}
    ConfigLineMatch:
      type: object
      required: [line, text]
      properties:
        line: {type: integer}
        text: {type: string, description: 'The line, or a part of it around the match'}
    ComparedConfig:
      type: object
      required: [groupName, dataId, status, source, target]
      properties:
        groupName: {type: string}
        dataId: {type: string}
        status: {type: string, enum: [same, different, source-only, target-only, forbidden]}
        source: {oneOf: [{$ref: '#/components/schemas/ComparedVersion'}, {type: 'null'}]}
        target: {oneOf: [{$ref: '#/components/schemas/ComparedVersion'}, {type: 'null'}]}
    ComparedVersion:
      type: object
      required: [id, md5, modified]
      properties:
        id: {type: string}
        md5: {type: string}
        modified: {type: integer}
    ConfigState:
      type: object
      required: [id, versions, content]
      properties:
        id: {type: [string, 'null']}
        versions: {type: array, items: {$ref: '#/components/schemas/ConfigVersion'}}
        content: {type: [string, 'null']}
    ConfigVersion:
      type: object
      required: [name, rule, md5, size, type, modified, user, appName, description, tags, encrypted]
      properties:
        name: {type: string, description: Empty for the version for all clients}
        rule: {oneOf: [{$ref: '#/components/schemas/BetaRule'}, {type: 'null'}]}
        md5: {type: string}
        size: {type: integer}
        type: {$ref: '#/components/schemas/ConfigType'}
        modified: {type: integer}
        user: {type: [string, 'null']}
        appName: {type: string}
        description: {type: [string, 'null']}
        tags: {type: array, items: {type: string}}
        encrypted: {type: boolean}
    BetaRule:
      type: object
      required: [kind, expression]
      properties:
        kind: {type: string, enum: [addresses, tag, labels]}
        expression: {type: string}
    ConfigCheck:
      type: object
      required: [type, error, rejected]
      properties:
        type: {$ref: '#/components/schemas/ConfigType'}
        error: {oneOf: [{$ref: '#/components/schemas/ConfigSyntaxError'}, {type: 'null'}]}
        rejected: {type: boolean, description: Whether the settings refuse to publish this content}
    ConfigSyntaxError:
      type: object
      required: [line, column, message]
      properties:
        line: {type: integer}
        column: {type: integer, description: 'In Unicode characters, from 1'}
        message: {type: string}
    ConfigChange:
      type: object
      required: [id, operation, at, user, ip, version, rule, before, after]
      properties:
        id: {type: string}
        operation: {type: string, enum: [create, update, delete]}
        at: {type: integer}
        user: {type: [string, 'null']}
        ip: {type: string}
        version: {type: string}
        rule: {oneOf: [{$ref: '#/components/schemas/BetaRule'}, {type: 'null'}]}
        before: {oneOf: [{$ref: '#/components/schemas/ConfigRevision'}, {type: 'null'}]}
        after: {oneOf: [{$ref: '#/components/schemas/ConfigRevision'}, {type: 'null'}]}
    ConfigRevision:
      type: object
      required: [record]
      properties:
        record: {type: [string, 'null'], description: 'The history record that has the content, or null for the current content'}
        md5: {type: string}
        type: {$ref: '#/components/schemas/ConfigType'}
    ConfigListener:
      type: object
      required: [ip, client, md5, version, expected, staleSince, receives]
      properties:
        ip: {type: string}
        client: {oneOf: [{$ref: '#/components/schemas/ConfigListenerClient'}, {type: 'null'}]}
        md5: {type: string}
        version: {type: [string, 'null'], description: 'The version that it has, or null for an older one'}
        expected: {type: [string, 'null'], description: The version that it should have}
        staleSince: {type: [integer, 'null']}
        receives: {type: [boolean, 'null'], description: Null if its member did not report its tag and labels}
    ConfigListenerClient:
      type: object
      required: [agent, app, tag, labels]
      properties:
        agent: {type: string}
        app: {type: string}
        tag: {type: [string, 'null']}
        labels: {type: object, additionalProperties: {type: string}}
    ListenedConfig:
      type: object
      required: [namespaceId, groupName, dataId, md5, version, gets, staleSince]
      properties:
        namespaceId: {type: string}
        groupName: {type: string}
        dataId: {type: string}
        md5: {type: string}
        version: {type: [string, 'null']}
        gets: {type: [string, 'null']}
        staleSince: {type: [integer, 'null']}
    CloneItem:
      type: object
      required: [cfgId]
      properties:
        cfgId: {type: string}
        dataId: {type: string}
        group: {type: string}
    ImportReport:
      type: object
      required: [succCount]
      properties:
        succCount: {type: integer}
        skipCount: {type: integer}
        createData: {type: array, items: {$ref: '#/components/schemas/ImportedConfig'}, description: What a dry run would create}
        overwriteData: {type: array, items: {$ref: '#/components/schemas/ImportedConfig'}, description: What a dry run would overwrite}
        skipData: {type: array, items: {$ref: '#/components/schemas/ImportedConfig'}}
        failData: {type: array, items: {$ref: '#/components/schemas/ImportedConfig'}}
        syntaxData: {type: array, items: {$ref: '#/components/schemas/ImportedConfig'}}
        unrecognizedCount: {type: integer}
        unrecognizedData: {type: array, items: {$ref: '#/components/schemas/ImportedEntry'}}
        ignoredData: {type: array, items: {$ref: '#/components/schemas/ImportedEntry'}}
    ImportedConfig:
      type: object
      required: [dataId, group]
      properties:
        dataId: {type: string}
        group: {type: string}
        message: {type: string}
    ImportedEntry:
      type: object
      required: [itemName]
      properties:
        itemName: {type: string}
    Namespace:
      type: object
      required: [namespace, namespaceShowName, namespaceDesc, quota, configCount, type]
      properties:
        namespace: {type: string, description: The id}
        namespaceShowName: {type: string}
        namespaceDesc: {type: string}
        quota: {type: integer}
        configCount: {type: integer}
        type: {type: integer, description: '0 for the default namespace'}
