"""The calls that end a sign-in in a browser. A page may have been held back, so the cluster is asked again."""

from collections.abc import Sequence

from frontends.sign_in.browser import BrowserSignIn, WebSignIns
from frontends.sign_in.cluster import until_upgraded
from frontends.sign_in.questions import FirstProof, Question
from watchword.v1.identities_pb2 import GetClaimsResponse


async def first_factor_stands(shared: WebSignIns, question: Question) -> bool:
    """Whether a first factor that Watchword has checked is still that of the user with this name."""
    return question.first is None or await shared.cluster.recheck_first_factor(
        question.user, question.permanent_id, question.first.directory_id, by_pin=question.first.proof is FirstProof.PIN
    )


async def recheck(sign_in: BrowserSignIn, method: str, proved_ms: int) -> int | None:
    """The cluster's time if the second factor still stands, or else None. It is 0 until all nodes are upgraded."""
    with until_upgraded():
        proved = await sign_in.shared.cluster.recheck_sign_in(sign_in.described, method, proved_ms)
        if proved is None:
            sign_in.shared.log.warning("sign_in_refused", why="no_longer_valid", application=sign_in.question.key)
        return proved
    return 0


async def claims(shared: WebSignIns, question: Question, groups: Sequence[str]) -> GetClaimsResponse:
    return await shared.cluster.get_claims(question.user, groups)
