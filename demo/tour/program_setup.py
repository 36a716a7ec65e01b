"""Gives the sample program its application, its user and its certificate, which is in DIR/sample-program."""

import shutil
from contextlib import suppress
from pathlib import Path
from typing import Final

import pyotp

from agent.machine.client_files import PROFILE, stage_client_files
from cluster.node.clock import system_wall_ms
from demo.files import DevelopmentDirectory
from demo.site import add_missing
from demo.tour.sample_program import USER
from frontends.site.credentials import valid_credentials
from watchword.errors import AlreadyExists, NotFound
from watchword.internal_client import InternalClient
from watchword.profile import load_profile
from watchword.v1.administration_pb2 import ROLE_PROGRAM, TOKEN_TYPE_HOTP

KEY: Final = "sample-program"
GROUP: Final = "Sample customers"


def profile_in(place: DevelopmentDirectory) -> Path:
    return place.path / KEY / PROFILE


async def add_program(operator: InternalClient, place: DevelopmentDirectory) -> None:
    """Add whatever is missing. Raises WatchwordError."""
    with suppress(AlreadyExists):
        await operator.add_user(USER)
    await operator.set_local(USER)
    await operator.set_membership(USER, GROUP, member=True)
    await add_missing(
        operator, {"applications": {KEY: {"kind": "program", "permitted_groups": [f"local:{GROUP}"]}}}, {}
    )
    is_valid = any(each.name == KEY for each in await valid_credentials(operator, system_wall_ms()))
    if is_valid and profile_in(place).exists():
        return
    with suppress(NotFound):
        await operator.revoke_client(KEY)
    shutil.rmtree(place.path / KEY, ignore_errors=True)
    with stage_client_files(place.path / KEY, KEY) as files:
        added = await operator.add_client(KEY, [ROLE_PROGRAM], files.request, application=KEY)
        files.finish(added.certificate_chain, added.root_certificate, load_profile(place.profile).endpoints)


async def new_token(operator: InternalClient) -> pyotp.HOTP:
    """Replace the user's token, so that no secret or counter has to outlast this process. Raises WatchwordError."""
    for old_token in await operator.list_tokens(USER):
        await operator.delete_token(old_token.token_id)
    token = pyotp.HOTP(pyotp.random_base32())
    await operator.add_token(USER, TOKEN_TYPE_HOTP, secret=token.byte_secret())
    return token
