# The documentation site. `make docs` builds it in build/manual. Every page in docs/ needs an entry in `nav`.
site_name: Watchword
site_dir: build/manual
strict: true
hooks: [packaging/manual/hooks.py]
plugins: [search, offline]
markdown_extensions: [tables, toc, pymdownx.highlight, pymdownx.superfences]
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

theme:
  name: material
  font: false
  favicon: favicon.svg
  logo: favicon.svg
  features: [content.code.copy, navigation.prune, navigation.tabs, navigation.sections, navigation.top]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, primary: custom, accent: custom}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, primary: custom, accent: custom}
extra_css: [colors.css]

extra:
  generator: false
  polyfills: [assets/iframe-worker.js]
  # Files outside docs/ that are in the navigation.
  project_pages: [CHANGELOG.md, CONTRIBUTING.md, SECURITY.md]
  # Pages without sidebars, so that their long lines of code fit.
  wide_pages: [program-examples.md]
  # The weight in search results of the pages whose path begins like this. The first match counts; 0 hides a page.
  search_weights:
    project/SECURITY.md: 1
    security-reference.md: 0.3
    project/CHANGELOG.md: 0.2
    project/CONTRIBUTING.md: 0.2
    project/: 0
    decisions/: 0
    saml.md: 2
    program-examples.md: 0.5
    log-events.md: 0.3
    command-line.md: 0.3
    errors.md: 0.3

nav:
  - Home: index.md
  - Tutorials:
      - demo.md
      - install.md
      - limits.md
  - How-to guides:
      - Install and configure:
          - roll-out.md
          - site.md
          - machines.md
          - load-balancer.md
          - containers.md
          - by-hand.md
          - upgrade.md
      - Users and methods:
          - everyday.md
          - employees.md
          - directory.md
          - import.md
          - mail.md
          - portal.md
          - console.md
          - tokens.md
          - pins.md
          - app.md
      - Applications:
          - radius.md
          - rules.md
          - entra.md
          - saml.md
          - oidc.md
          - Passwords and passwordless sign-in: first-factor.md
          - Single sign-on: single-sign-on.md
          - Disconnect users: disconnects.md
          - Expired passwords: expired-passwords.md
          - ldap.md
          - program.md
          - api.md
          - web.md
      - VPNs and gateways:
          - gateways/cisco.md
          - gateways/cisco-saml.md
          - gateways/citrix.md
          - gateways/fortigate.md
          - gateways/fortigate-saml.md
          - gateways/globalprotect.md
          - gateways/nps-rd-gateway.md
          - gateways/openvpn.md
          - gateways/opnsense-pfsense.md
          - gateways/proxies.md
          - gateways/ssh-sudo.md
          - gateways/strongswan.md
          - gateways/windows-vpn.md
      - Plug-ins:
          - plugins/README.md
          - plugins/adfs.md
          - plugins/windows.md
      - Migration:
          - moving/azure-mfa-server.md
          - moving/nps-extension.md
          - moving/privacyidea.md
          - moving/radius.md
      - Operation:
          - locations.md
          - backups.md
          - offsite.md
          - restore.md
          - rehearsal.md
          - emergency-access.md
          - disaster-recovery.md
          - keys-and-certificates.md
          - stolen-disk.md
          - ransomware.md
          - monitoring.md
          - troubleshooting.md
  - Reference:
      - Configuration:
          - setup.md
          - command-line.md
          - site-reference.md
          - settings.md
          - configuration.md
      - Features:
          - rules-reference.md
          - exemptions.md
          - groups.md
          - phones.md
          - backup-reference.md
      - Monitoring:
          - metrics.md
          - events.md
          - log-events.md
          - errors.md
      - Programming:
          - client.md
          - program-examples.md
      - Release notes: project/CHANGELOG.md
  - Explanation:
      - architecture.md
      - overload.md
      - Security: project/SECURITY.md
      - security-reference.md
      - personal-data.md
      - performance.md
      - For developers:
          - project/CONTRIBUTING.md
          - decisions/README.md
