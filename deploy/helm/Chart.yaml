apiVersion: v2
name: forgeyard
description: The authority of Forgeyard, which issues leases and fencing epochs
version: 0.10.0
appVersion: 0.10.0
kubeVersion: ">=1.25.0-0"
