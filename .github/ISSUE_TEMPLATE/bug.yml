name: Bug
description: Neap does something wrong
labels: [bug]
body:
  - type: markdown
    attributes:
      value: Report a vulnerability privately, as SECURITY.md describes. Remove credentials from everything that you paste.
  - type: textarea
    id: problem
    attributes:
      label: What happened, and what did you expect?
    validations:
      required: true
  - type: textarea
    id: steps
    attributes:
      label: How to reproduce it
      description: The commands, manifests and chart values.
  - type: textarea
    id: versions
    attributes:
      label: Versions
      description: The output of `neap --version`. For a cluster, add `neap status`, `kubectl version` and the platform.
      render: text
    validations:
      required: true
  - type: textarea
    id: diagnosis
    attributes:
      label: Diagnosis
      description: The output of `neap doctor` and `neap explain scaledobject/NAME`, and warnings in the leader's log.
      render: text
