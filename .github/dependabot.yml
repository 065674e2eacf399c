# Node.js is updated by hand, because package.json and Dockerfile must name the same version.
# docs/internals/undocumented-interfaces.md has the checklist for it and for grpc-js.
version: 2
updates:
  - package-ecosystem: npm
    directory: /
    schedule:
      interval: weekly
    ignore:
      - dependency-name: node
    groups:
      opentelemetry:
        patterns: ['@opentelemetry/*']
      development:
        dependency-type: development
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ['*']
