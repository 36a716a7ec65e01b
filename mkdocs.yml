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
  project_pages: [CHANGELOG.md, SECURITY.md]
  # Pages without sidebars, so that their long lines of code fit.
  wide_pages: [program-examples.md]
  # The weight in search results of the pages whose path begins like this. The first match counts; 0 hides a page.
  search_weights:
    project/SECURITY.md: 1
    security-reference.md: 0.3
    project/CHANGELOG.md: 0.2
    project/: 0
    saml.md: 2
    backups.md: 2
    by-hand.md: 0.3
    program-examples.md: 0.5
    log-events.md: 0.3
    command-line.md: 0.3
    errors.md: 0.3

nav:
  - Manual:
      - Start:
          - Overview: index.md
          - demo.md
          - install.md
          - containers.md
          - kubernetes.md
      - Programs:
          - program.md
          - program-site-users.md
          - load-balancer.md
      - Backups and recovery:
          - backups.md
          - offsite.md
          - drills.md
          - restore.md
          - undo.md
          - disaster-recovery.md
          - break-in.md
      - Run the site:
          - portal.md
          - everyday.md
          - console.md
          - rules.md
          - site.md
          - monitoring.md
          - machines.md
          - keys-and-certificates.md
          - upgrade.md
          - architecture.md
  - Integrations:
      - Protocols:
          - radius.md
          - saml.md
          - oidc.md
          - entra.md
          - ldap.md
          - api.md
      - Sign-ins and sessions:
          - first-factor.md
          - single-sign-on.md
          - Disconnect users: disconnects.md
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
      - Users and methods:
          - directory.md
          - groups.md
          - import.md
          - tokens.md
          - phones.md
          - app.md
          - pins.md
          - recovery-codes.md
          - For employees: employees.md
      - Infrastructure:
          - web.md
          - mail.md
          - siem.md
          - locations.md
      - Migrate:
          - moving/azure-mfa-server.md
          - moving/nps-extension.md
          - moving/privacyidea.md
          - moving/radius.md
  - Reference:
      - Programs:
          - program-reference.md
          - client.md
          - program-examples.md
          - errors.md
      - Operations:
          - command-line.md
          - site-reference.md
          - settings.md
          - configuration.md
          - setup.md
          - backup-reference.md
          - troubleshooting.md
          - failures.md
          - by-hand.md
          - metrics.md
          - log-events.md
          - performance.md
      - Security and support:
          - Security: project/SECURITY.md
          - security-reference.md
          - lockouts.md
          - exemptions.md
          - events.md
          - standards.md
          - personal-data.md
          - support.md
          - Release notes: project/CHANGELOG.md
