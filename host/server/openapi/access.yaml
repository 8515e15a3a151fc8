# Sessions, users, roles, API keys and the audit log.
paths:
  /v3/auth/session:
    get:
      tags: [Access]
      summary: Get the caller and what it may do
      description: Needs no login. A caller without valid credentials is anonymous.
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {$ref: '#/components/schemas/Session'}}}}}}}
    post:
      tags: [Access]
      summary: Log a browser in
      description: Sets the cookie muster_session. A request that uses it and is not a GET needs the header X-Muster-Console with the value 1.
      requestBody: {required: true, content: {application/x-www-form-urlencoded: {schema: {type: object, required: [username, password], properties: {username: {type: string}, password: {type: string}}}}}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {$ref: '#/components/schemas/Session'}}}}}}, '403': {description: Denied, content: {application/json: {schema: {$ref: '#/components/schemas/AccessDenial'}}}}}
    delete:
      tags: [Access]
      summary: Log a browser out
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, required: [revoked], properties: {revoked: {type: boolean, description: False if the other members could not be notified and still accept the token}}}}}}}}}
  /v3/auth/user/login:
    post:
      tags: [Access]
      summary: Get a token
      requestBody: {required: true, content: {application/x-www-form-urlencoded: {schema: {type: object, required: [username, password], properties: {username: {type: string}, password: {type: string}}}}}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [accessToken, tokenTtl, globalAdmin, username], properties: {accessToken: {type: string}, tokenTtl: {type: integer}, globalAdmin: {type: boolean}, username: {type: string}, anonymous: {type: boolean}}}}}}}
  /v3/auth/user/admin:
    post:
      tags: [Access]
      summary: Create the first administrator
      description: 'If one exists, the status is 200 and the code is 409.'
      requestBody: {required: true, content: {application/x-www-form-urlencoded: {schema: {type: object, required: [bootstrapToken], properties: {bootstrapToken: {type: string}, username: {type: string}, password: {type: string}}}}}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {oneOf: [{$ref: '#/components/schemas/FirstAdministrator'}, {type: 'null'}]}}}}}}}
  /v3/auth/user:
    post:
      tags: [Access]
      summary: Create a user
      requestBody: {required: true, content: {application/x-www-form-urlencoded: {schema: {type: object, required: [username, password], properties: {username: {type: string}, password: {type: string}}}}}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: string}}}}}}}
    put:
      tags: [Access]
      summary: 'Set a password, which ends the logins of the user'
      requestBody: {required: true, content: {application/x-www-form-urlencoded: {schema: {type: object, required: [username, newPassword], properties: {username: {type: string}, newPassword: {type: string}}}}}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: string}}}}}}}
    delete:
      tags: [Access]
      summary: Delete a user
      parameters:
        - {name: username, in: query, required: true, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: string}}}}}}}
  /v3/auth/user/list:
    get:
      tags: [Access]
      summary: List users
      parameters:
        - {name: username, in: query, schema: {type: string}}
        - {name: search, in: query, schema: {type: string, enum: [blur, accurate]}}
        - {name: pageNo, in: query, schema: {type: integer}}
        - {name: pageSize, in: query, schema: {type: integer}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, required: [totalCount, pageNumber, pagesAvailable, pageItems], properties: {totalCount: {type: integer}, pageNumber: {type: integer}, pagesAvailable: {type: integer}, pageItems: {type: array, items: {$ref: '#/components/schemas/UserName'}}}}}}}}}}
  /v3/auth/user/search:
    get:
      tags: [Access]
      summary: Find user names
      parameters:
        - {name: username, in: query, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: array, items: {type: string}}}}}}}}
  /v3/auth/role:
    post:
      tags: [Access]
      summary: 'Give a user a role, which creates the role if it is new'
      parameters:
        - {name: role, in: query, required: true, schema: {type: string}}
        - {name: username, in: query, required: true, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: string}}}}}}}
    delete:
      tags: [Access]
      summary: 'Take a role from a user, or from all'
      parameters:
        - {name: role, in: query, required: true, schema: {type: string}}
        - {name: username, in: query, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: string}}}}}}}
  /v3/auth/role/list:
    get:
      tags: [Access]
      summary: List the roles of users
      parameters:
        - {name: role, in: query, schema: {type: string}}
        - {name: username, in: query, schema: {type: string}}
        - {name: search, in: query, schema: {type: string, enum: [blur, accurate]}}
        - {name: pageNo, in: query, schema: {type: integer}}
        - {name: pageSize, in: query, schema: {type: integer}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, required: [totalCount, pageNumber, pagesAvailable, pageItems], properties: {totalCount: {type: integer}, pageNumber: {type: integer}, pagesAvailable: {type: integer}, pageItems: {type: array, items: {$ref: '#/components/schemas/RoleAssignment'}}}}}}}}}}
  /v3/auth/role/search:
    get:
      tags: [Access]
      summary: Find role names
      parameters:
        - {name: role, in: query, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: array, items: {type: string}}}}}}}}
  /v3/auth/permission:
    get:
      tags: [Access]
      summary: Return whether a role has exactly this permission
      parameters:
        - {name: role, in: query, required: true, schema: {type: string}}
        - {name: resource, in: query, required: true, schema: {type: string}}
        - {name: action, in: query, required: true, schema: {$ref: '#/components/schemas/PermissionAction'}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: boolean}}}}}}}
    post:
      tags: [Access]
      summary: Grant a permission to a role
      parameters:
        - {name: role, in: query, required: true, schema: {type: string}}
        - {name: resource, in: query, required: true, schema: {type: string}}
        - {name: action, in: query, required: true, schema: {$ref: '#/components/schemas/PermissionAction'}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: string}}}}}}}
    delete:
      tags: [Access]
      summary: Revoke a permission from a role
      parameters:
        - {name: role, in: query, required: true, schema: {type: string}}
        - {name: resource, in: query, required: true, schema: {type: string}}
        - {name: action, in: query, required: true, schema: {$ref: '#/components/schemas/PermissionAction'}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: string}}}}}}}
  /v3/auth/permission/list:
    get:
      tags: [Access]
      summary: List the permissions of roles
      parameters:
        - {name: role, in: query, schema: {type: string}}
        - {name: search, in: query, schema: {type: string, enum: [blur, accurate]}}
        - {name: pageNo, in: query, schema: {type: integer}}
        - {name: pageSize, in: query, schema: {type: integer}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, required: [totalCount, pageNumber, pagesAvailable, pageItems], properties: {totalCount: {type: integer}, pageNumber: {type: integer}, pagesAvailable: {type: integer}, pageItems: {type: array, items: {$ref: '#/components/schemas/RolePermission'}}}}}}}}}}
  /v3/admin/muster/access/administrator:
    post:
      tags: [Access]
      summary: Make a user an administrator
      parameters:
        - {name: username, in: query, required: true, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: string}}}}}}}
    delete:
      tags: [Access]
      summary: Demote an administrator
      parameters:
        - {name: username, in: query, required: true, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: string}}}}}}}
  /v3/admin/muster/access/check:
    get:
      tags: [Access]
      summary: Check whether a user may do something
      parameters:
        - {name: user, in: query, required: true, description: 'A user, or key:NAME', schema: {type: string}}
        - {name: resource, in: query, required: true, schema: {type: string}}
        - {name: action, in: query, required: true, schema: {type: string, enum: [read, write]}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {$ref: '#/components/schemas/AccessDecision'}}}}}}}
  /v3/admin/muster/access/file:
    get:
      tags: [Access]
      summary: 'Get the paths of the credential files, from this machine only'
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, required: [key, first], properties: {key: {type: string}, first: {type: [string, 'null']}}}}}}}}}
  /v3/admin/muster/access/key:
    post:
      tags: [Access]
      summary: 'Create an API key, and return it this once'
      parameters:
        - {name: name, in: query, required: true, schema: {type: string}}
        - {name: permissions, in: query, required: true, description: 'Such as dev:*:*=r,node/*=r', schema: {type: string}}
        - {name: days, in: query, schema: {type: integer}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, required: [key, until], properties: {key: {type: string}, until: {type: [integer, 'null']}}}}}}}}}
    delete:
      tags: [Access]
      summary: Delete an API key
      parameters:
        - {name: name, in: query, required: true, schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: string}}}}}}}
  /v3/admin/muster/access/keys:
    get:
      tags: [Access]
      summary: List API keys
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: array, items: {$ref: '#/components/schemas/ApiKey'}}}}}}}}
  /v3/admin/muster/access/me:
    get:
      tags: [Access]
      summary: Get the name of the caller
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: object, required: [name, administrator], properties: {name: {type: [string, 'null']}, administrator: {type: boolean}}}}}}}}}
  /v3/admin/muster/access/rights:
    get:
      tags: [Access]
      summary: List the permission that each route requires
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: array, items: {$ref: '#/components/schemas/RouteRequirement'}}}}}}}}
  /v3/admin/muster/audit:
    get:
      tags: [Audit]
      summary: 'List audit log entries, newest first'
      parameters:
        - {name: of, in: query, schema: {type: string, enum: [changes, health]}}
        - {name: size, in: query, description: 'Default 100, at most 1000', schema: {type: integer}}
        - {name: before, in: query, description: 'An entry number, exclusive', schema: {type: integer}}
        - {name: since, in: query, schema: {type: integer}}
        - {name: until, in: query, description: Exclusive, schema: {type: integer}}
        - {name: user, in: query, schema: {type: string}}
        - {name: kind, in: query, description: 'Kinds of objects, separated by commas', schema: {type: string}}
        - {name: namespaceId, in: query, schema: {type: string}}
        - {name: groupName, in: query, schema: {type: string}}
        - {name: name, in: query, schema: {type: string}}
        - {name: q, in: query, description: 'Part of the description of an object, in any case', schema: {type: string}}
      responses: {'200': {description: Success, content: {application/json: {schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: array, items: {$ref: '#/components/schemas/AuditEntry'}}}}}}}}
components:
  schemas:
    Session:
      type: object
      required: [authEnabled, setupRequired, user, administrator, expiresAt, permissions, access]
      properties:
        authEnabled: {type: boolean, description: Whether clients must log in}
        setupRequired: {type: boolean, description: Whether the first administrator is missing}
        user: {type: [string, 'null']}
        administrator: {type: boolean}
        expiresAt: {type: [integer, 'null']}
        permissions: {type: array, items: {$ref: '#/components/schemas/Permission'}}
        access: {$ref: '#/components/schemas/SessionAccess'}
    SessionAccess:
      type: object
      description: 'What the caller may do, including what needs no login'
      required: [services, configs, namespaces, plugins, members, users, node, backups, audit]
      properties:
        services: {$ref: '#/components/schemas/KindAccess'}
        configs: {$ref: '#/components/schemas/KindAccess'}
        namespaces: {$ref: '#/components/schemas/KindAccess'}
        plugins: {$ref: '#/components/schemas/KindAccess'}
        members: {$ref: '#/components/schemas/KindAccess'}
        users: {$ref: '#/components/schemas/KindAccess'}
        node: {$ref: '#/components/schemas/KindAccess'}
        backups: {$ref: '#/components/schemas/KindAccess'}
        audit: {$ref: '#/components/schemas/KindAccess'}
    KindAccess:
      type: object
      required: [read, write]
      properties:
        read: {type: string, enum: [all, some, none]}
        write: {type: string, enum: [all, some, none]}
    PermissionAction: {type: string, enum: [r, w, rw]}
    Permission:
      type: object
      required: [resource, action]
      properties:
        resource: {type: string}
        action: {$ref: '#/components/schemas/PermissionAction'}
    AccessDenial:
      type: object
      description: The body with which any route denies access
      required: [status, error, message, path, reason]
      properties:
        status: {type: integer}
        error: {type: string}
        message: {type: string}
        path: {type: string}
        reason: {type: string, enum: [unauthenticated, invalid-token, expired, forbidden, no-administrator, throttled, rate-limited, foreign-origin, missing-header]}
        permission: {$ref: '#/components/schemas/RequiredPermission'}
    RequiredPermission:
      type: object
      required: [action, resource]
      properties:
        action: {type: string, enum: [read, write]}
        resource: {type: string}
    FirstAdministrator:
      type: object
      required: [username, password]
      properties:
        username: {type: string}
        password: {type: string}
        existing: {type: object, additionalProperties: true, description: Users and keys that were created earlier}
    UserName:
      type: object
      required: [username, password]
      properties:
        username: {type: string}
        password: {type: string, description: Always empty}
    RoleAssignment:
      type: object
      required: [role, username]
      properties:
        role: {type: string}
        username: {type: string}
    RolePermission:
      type: object
      required: [role, resource, action]
      properties:
        role: {type: string}
        resource: {type: string}
        action: {$ref: '#/components/schemas/PermissionAction'}
    AccessDecision:
      type: object
      required: [allowed, reason, why, by]
      properties:
        allowed: {type: boolean}
        reason: {type: string, enum: [administrator, permission, no-administrator, open, expired, no-permission]}
        why: {type: string, description: In English}
        by: {oneOf: [{$ref: '#/components/schemas/DecidingPermission'}, {type: 'null'}]}
    DecidingPermission:
      type: object
      required: [role, permission]
      properties:
        role: {type: string}
        permission: {$ref: '#/components/schemas/Permission'}
    ApiKey:
      type: object
      required: [name, permissions, created, until]
      properties:
        name: {type: string}
        permissions: {type: array, items: {$ref: '#/components/schemas/Permission'}}
        created: {type: integer}
        until: {type: [integer, 'null']}
    RouteRequirement:
      type: object
      required: [method, path, right]
      properties:
        method: {type: string}
        path: {type: string}
        right: {type: string}
    AuditEntry:
      type: object
      required: [number, at, by, from, note, altered, more]
      properties:
        number: {type: integer}
        at: {type: integer}
        by: {type: [string, 'null']}
        from: {type: string}
        note: {type: string, description: Describes an operation that changed no object}
        altered: {type: array, items: {$ref: '#/components/schemas/AuditChange'}}
        more: {type: integer, description: Changes that are not listed}
    AuditChange:
      type: object
      required: [what, object, was, is]
      properties:
        what: {type: string, description: In English}
        object: {$ref: '#/components/schemas/AuditObject'}
        was: {type: boolean}
        is: {type: boolean}
        fields: {type: array, items: {$ref: '#/components/schemas/AuditField'}}
    AuditObject:
      type: object
      required: [kind]
      properties:
        kind: {type: string, enum: [config, service, instance, namespace, quota, plugin, user, role, key, settings, other]}
        namespaceId: {type: string}
        groupName: {type: string}
        name: {type: string}
        instance: {type: string}
        pluginKind: {type: string}
    AuditField:
      type: object
      required: [name]
      properties:
        name: {type: string}
        before: {type: string}
        after: {type: string}
