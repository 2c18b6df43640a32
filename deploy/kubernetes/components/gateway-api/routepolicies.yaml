apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition

metadata:
  labels: {app.kubernetes.io/name: weir, gateway.networking.k8s.io/policy: Inherited}
  name: routepolicies.weir-gateway.github.io

spec:
  group: weir-gateway.github.io
  names: {categories: [gateway-api], kind: RoutePolicy, plural: routepolicies, singular: routepolicy}
  scope: Namespaced
  versions:
    - additionalPrinterColumns:
        - jsonPath: '.status.ancestors[*].conditions[?(@.type==''Enforced'')].status'
          name: Enforced
          type: string
        - {jsonPath: '.metadata.creationTimestamp', name: Age, type: date}
      name: v1alpha1
      schema:
        openAPIV3Schema:
          properties:
            spec:
              properties:
                auth: {x-kubernetes-preserve-unknown-fields: true}
                externalAuth: {x-kubernetes-preserve-unknown-fields: true}
                llm: {x-kubernetes-preserve-unknown-fields: true}
                readBody: {x-kubernetes-preserve-unknown-fields: true}
                targetRefs:
                  items:
                    properties:
                      group:
                        description: 'gateway.networking.k8s.io for Gateway, HTTPRoute and GRPCRoute; networking.k8s.io for Ingress; empty for Service.'
                        maxLength: 253
                        type: string
                      kind:
                        description: 'Gateway, HTTPRoute, GRPCRoute, Ingress or Service.'
                        enum: [Gateway, HTTPRoute, GRPCRoute, Ingress, Service]
                        type: string
                      name:
                        description: 'Name of the target, in the policy''s namespace.'
                        type: string
                      sectionName:
                        description: 'Listener name for a Gateway, or rule name for a route.'
                        type: string
                    required: [kind, name]
                    type: object
                    x-kubernetes-validations:
                      - message: 'group must be gateway.networking.k8s.io for Gateways and routes, networking.k8s.io for Ingresses, and empty for Services'
                        rule: '(has(self.group) ? self.group : '''') == (self.kind == ''Service'' ? '''' : self.kind == ''Ingress'' ? ''networking.k8s.io'' : ''gateway.networking.k8s.io'')'
                      - message: 'sectionName is not supported for Services'
                        rule: 'self.kind != ''Service'' || !has(self.sectionName)'
                  maxItems: 16
                  minItems: 1
                  type: array
              required: [targetRefs]
              type: object
            status:
              properties:
                ancestors:
                  items:
                    properties:
                      ancestorRef: {type: object, x-kubernetes-preserve-unknown-fields: true}
                      conditions:
                        items:
                          properties:
                            lastTransitionTime: {format: date-time, type: string}
                            message: {type: string}
                            observedGeneration: {type: integer}
                            reason: {type: string}
                            status: {type: string}
                            type: {type: string}
                          required: [type, status]
                          type: object
                        type: array
                      controllerName: {type: string}
                    type: object
                  maxItems: 16
                  type: array
              type: object
          required: [spec]
          type: object
      served: true
      storage: true
      subresources: {status: {}}
