"""The SAML 2.0 identity provider. It signs XML, and never verifies a signature."""
