apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: databackups.data.fluid.io
spec:
  group: data.fluid.io
  scope: Namespaced
  names:
    kind: DataBackup
    listKind: DataBackupList
    plural: databackups
    singular: databackup
    shortNames: [backup]
    categories: [fluid]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - {name: Dataset, type: string, jsonPath: .spec.dataset}
        - {name: Phase, type: string, jsonPath: .status.phase}
        - {name: Path, type: string, jsonPath: .status.infos.BackupLocationPath}
        - {name: NodeName, type: string, jsonPath: .status.infos.BackupLocationNodeName}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
        - {name: Duration, type: string, jsonPath: .status.duration}
      # The operator checks all fields, and says in events what is wrong and what to write instead.
      schema:
        openAPIV3Schema:
          type: object
          properties:
            apiVersion: {type: string}
            kind: {type: string}
            metadata: {type: object}
            spec:
              type: object
              x-kubernetes-preserve-unknown-fields: true
            status:
              type: object
              x-kubernetes-preserve-unknown-fields: true
