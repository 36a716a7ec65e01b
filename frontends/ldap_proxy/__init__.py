"""The LDAP proxy: a second factor for applications that can only bind to a directory."""
