---
namespace: crm
name: cluster
version: 0.7.0
description: Sets up, changes, upgrades and reboots a crm cluster
readme: README.md
authors: [The crm project]
license: [MIT, Apache-2.0]
tags: [infrastructure, linux]
repository: ""
