paths:
  /v3/admin/core/cluster/lookup:
    put:
      tags: [Members]
      operationId: switchOwnLookup
      summary: Switch this node to the lookup that its settings file names
      parameters: [{$ref: '#/components/parameters/LookupType'}]
      responses:
        '200':
          description: The new lookup is in use.
          content:
            application/json:
              schema: {type: object, required: [code, message, data], properties: {code: {type: integer}, message: {type: string}, data: {type: boolean}}}
  /v3/admin/muster/lookup/preview:
    post:
      tags: [Members]
      operationId: previewLookup
      summary: Try the lookup in each member's settings file, without changing anything
      responses:
        '200': {description: The result on each member., content: {application/json: {schema: {$ref: '#/components/schemas/LookupReportResponse'}}}}
  /v3/admin/muster/lookup/switch:
    post:
      tags: [Members]
      operationId: switchLookup
      summary: Switch every member whose settings file names the lookup
      parameters:
        - {$ref: '#/components/parameters/LookupType'}
        - {name: force, in: query, description: Switch even if that drops members that are up., schema: {type: boolean, default: false}}
      responses:
        '200': {description: 'The result on each member; check `refused` and `switched`.', content: {application/json: {schema: {$ref: '#/components/schemas/LookupReportResponse'}}}}
  /v3/admin/muster/plugins/filters:
    get:
      tags: [Plugins]
      operationId: listFilterBindings
      summary: List the bindings of push filters, most specific first
      responses:
        '200': {description: The bindings., content: {application/json: {schema: {$ref: '#/components/schemas/FilterBindingsResponse'}}}}
  /v3/admin/muster/plugins/bind:
    post:
      tags: [Plugins]
      operationId: bindFilter
      summary: Bind a push filter to services on all members
      parameters:
        - {$ref: '#/components/parameters/FilterName'}
        - {$ref: '#/components/parameters/FilterNamespace'}
        - {$ref: '#/components/parameters/FilterGroup'}
        - {$ref: '#/components/parameters/FilterService'}
        - {name: settings, in: query, description: The filter's settings as a JSON object., schema: {type: string}}
        - {name: onFault, in: query, description: The list to send when the filter fails., schema: {type: string, enum: [all, none, last]}}
        - {name: timeout, in: query, description: Timeout of one call., schema: {type: string, default: 200ms}}
      responses:
        '200': {description: The bindings., content: {application/json: {schema: {$ref: '#/components/schemas/FilterBindingsResponse'}}}}
  /v3/admin/muster/plugins/unbind:
    post:
      tags: [Plugins]
      operationId: unbindFilter
      summary: Remove the binding with exactly this scope
      parameters:
        - {$ref: '#/components/parameters/FilterName'}
        - {$ref: '#/components/parameters/FilterNamespace'}
        - {$ref: '#/components/parameters/FilterGroup'}
        - {$ref: '#/components/parameters/FilterService'}
      responses:
        '200': {description: The bindings., content: {application/json: {schema: {$ref: '#/components/schemas/FilterBindingsResponse'}}}}
  /v3/admin/muster/plugins/labels:
    get:
      tags: [Plugins]
      operationId: listSubscriberLabels
      summary: List the labels of subscriber networks, narrowest first
      responses:
        '200': {description: The labelled networks., content: {application/json: {schema: {$ref: '#/components/schemas/SubscriberLabelsResponse'}}}}
  /v3/admin/muster/plugins/label:
    post:
      tags: [Plugins]
      operationId: labelSubscribers
      summary: Replace the labels of a network on all members
      parameters:
        - {$ref: '#/components/parameters/SubscriberNetwork'}
        - {name: labels, in: query, required: true, description: A JSON object of strings., schema: {type: string}}
      responses:
        '200': {description: The labelled networks., content: {application/json: {schema: {$ref: '#/components/schemas/SubscriberLabelsResponse'}}}}
  /v3/admin/muster/plugins/unlabel:
    post:
      tags: [Plugins]
      operationId: unlabelSubscribers
      summary: Remove the labels of a network
      parameters: [{$ref: '#/components/parameters/SubscriberNetwork'}]
      responses:
        '200': {description: The labelled networks., content: {application/json: {schema: {$ref: '#/components/schemas/SubscriberLabelsResponse'}}}}
components:
  parameters:
    LookupType: {name: type, in: query, required: true, description: The value of lookup.type in the settings file., schema: {type: string}}
    FilterName: {name: name, in: query, required: true, description: The filter plugin., schema: {type: string}}
    FilterNamespace: {name: namespace, in: query, description: All namespaces if omitted., schema: {type: string}}
    FilterGroup: {name: group, in: query, description: All groups if omitted., schema: {type: string}}
    FilterService: {name: service, in: query, description: All services if omitted., schema: {type: string}}
    SubscriberNetwork: {name: network, in: query, required: true, description: A network such as 10.1.0.0/16., schema: {type: string}}
  schemas:
    LookupReportResponse:
      type: object
      required: [code, message, data]
      properties:
        code: {type: integer}
        message: {type: string}
        data:
          type: object
          required: [refused, members]
          properties:
            refused: {description: Why no member was switched., type: [string, 'null'], enum: [not-configured, lookup-failed, drops-members, null]}
            members:
              type: array
              items:
                type: object
                required: [member, lookup, switched, error]
                properties:
                  member: {type: string}
                  lookup: {oneOf: [{$ref: '#/components/schemas/LookupPreview'}, {type: 'null'}]}
                  switched: {type: boolean}
                  error: {description: Why the member did not respond or failed to switch., type: [string, 'null']}
    LookupPreview:
      type: object
      required: [running, consecutiveFailures, configured, members, change, failure]
      properties:
        running: {description: The lookup in use before the request., type: string}
        consecutiveFailures: {type: integer}
        configured: {description: The lookup in the settings file; null if that is invalid., type: [string, 'null']}
        lacksPluginFile:
          description: Whether the configured lookup is neither bundled nor in `plugins.directory`, so that the member could not start with an empty data directory.
          type: boolean
        members: {description: The member list before the request., type: array, items: {type: string}}
        change:
          type: [object, 'null']
          required: [added, dropped, droppedUp, includesSelf]
          properties:
            added: {type: array, items: {type: string}}
            dropped: {type: array, items: {type: string}}
            droppedUp: {type: array, items: {type: string}}
            includesSelf: {type: boolean}
        failure: {description: Why the configured lookup returned no members., type: [string, 'null']}
    FilterBindingsResponse:
      type: object
      required: [code, message, data]
      properties:
        code: {type: integer}
        message: {type: string}
        data:
          type: array
          items:
            type: object
            required: [plugin, namespace, group, service, settings, onFault, timeoutMillis, by]
            properties:
              plugin: {type: string}
              namespace: {type: [string, 'null']}
              group: {type: [string, 'null']}
              service: {type: [string, 'null']}
              settings: {type: object, additionalProperties: {type: string}}
              onFault: {type: string, enum: [all, none, last]}
              timeoutMillis: {type: integer}
              by: {type: string, enum: [cluster, file]}
    SubscriberLabelsResponse:
      type: object
      required: [code, message, data]
      properties:
        code: {type: integer}
        message: {type: string}
        data:
          type: array
          items:
            type: object
            required: [network, labels, by]
            properties:
              network: {type: string}
              labels: {type: object, additionalProperties: {type: string}}
              by: {type: string, enum: [cluster, file]}
