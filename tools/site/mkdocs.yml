# The documentation site, built by `make docs`. hooks.py derives the navigation from doc/README.md.
# There is no repo_url and no font, because each would make browsers contact another host.
site_name: erlmcp
docs_dir: ../../doc
strict: true
hooks: [hooks.py]
extra_css: [site.css]

theme:
  name: material
  font: false
  features: [navigation.tabs, navigation.sections, navigation.top, search.highlight]
  palette:
    - media: '(prefers-color-scheme: light)'
      scheme: default
      primary: blue
      toggle: {icon: material/weather-night, name: Switch to dark mode}
    - media: '(prefers-color-scheme: dark)'
      scheme: slate
      primary: blue
      toggle: {icon: material/weather-sunny, name: Switch to light mode}

markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc: {permalink: true, toc_depth: 3}

extra:
  generator: false
  # Where the repository's files can be browsed. Without it, the site shows their paths.
  source_url: !ENV [SOURCE_URL, '']
