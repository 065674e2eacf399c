# A proposal for Node.js fails its tests until package.json, Dockerfile and bin/node-version.js agree.
# docs/internals/undocumented-interfaces.md has the checklist for it and for grpc-js.
version: 2
updates:
  - package-ecosystem: npm
    directory: /
    schedule:
      interval: weekly
    ignore:
      - dependency-name: node
        update-types: ['version-update:semver-major']
    groups:
      opentelemetry:
        patterns: ['@opentelemetry/*']
      development:
        dependency-type: development
        exclude-patterns: [node]
  - package-ecosystem: docker
    directory: /
    schedule:
      interval: weekly
    ignore:
      - dependency-name: node
        update-types: ['version-update:semver-major']
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ['*']
