apiVersion: v2
name: neap-crds
description: The custom resources that Neap reads. Helm installs those that do not exist and leaves the others alone
type: application
version: 0.3.0
appVersion: 0.3.0
