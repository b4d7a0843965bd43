# The documentation site; see "make docs". scripts/docs_hooks.py takes the navigation from docs/README.md.
site_name: sentineld
site_description: High availability for Redis and Valkey, as a replacement for Redis Sentinel
site_url: https://raftsentinel.github.io/raftsentinel/
repo_url: https://github.com/raftsentinel/raftsentinel
edit_uri: edit/main/docs/
site_dir: bin/site
strict: true
exclude_docs: |
  /images/page.sha256
hooks:
  - scripts/docs_hooks.py

validation:
  nav:
    omitted_files: warn
  links:
    anchors: warn
    unrecognized_links: warn

theme:
  name: material
  font: false # Readers' browsers contact no font server.
  features:
    - content.code.copy
    - navigation.footer
    - navigation.tabs
    - navigation.sections
    - search.highlight
    - toc.integrate # leaves more room for tables
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
    - media: "(prefers-color-scheme: dark)"
      scheme: slate

markdown_extensions:
  - pymdownx.superfences # code blocks in lists
  - toc:
      permalink: true
      # The same anchors as on GitHub.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}
