"""A state with an API key."""

from cluster.state.api_keys.commands import AddApiKey
from cluster.state.core.records import Role
from tests.support.state.accounts import HOUR_MS, Accounts
from tests.support.state.fixtures import CLUSTER_ID

KEY = f"watchword://{CLUSTER_ID}/key/script"


def adding(name="script", roles=(Role.OPERATOR, Role.FRONTEND), lifetime_ms=HOUR_MS):
    return AddApiKey(name, bytes(32), roles, (), lifetime_ms)


def with_key():
    cluster = Accounts(console_code_alone=1)
    cluster.ok(adding())
    return cluster
