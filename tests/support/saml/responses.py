"""A signing key, and readers for the SAML response in a page."""

import base64
import re
from datetime import UTC, datetime, timedelta
from functools import cache

from lxml import etree

from frontends.saml.names import ASSERTION
from watchword.signing_keys import new_key_file


@cache
def key_file(days_old):
    return new_key_file("test", datetime.now(UTC) - timedelta(days=days_old)).decode()


def response_in(page):
    return base64.b64decode(re.search(r'name="SAMLResponse" value="([^"]*)"', page.text)[1])


def values(page, path):
    return etree.fromstring(response_in(page)).xpath(path, namespaces={"a": ASSERTION})


def attribute(page, name):
    return values(page, f"//a:Attribute[@Name='{name}']/*/text()")
