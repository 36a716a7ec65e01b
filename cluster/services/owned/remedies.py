"""Fits the advice about a sign-in problem to a program's own user, who has no email, phone or directory account."""

from collections.abc import Iterable, Iterator
from typing import Final

from cluster.state.sign_in.problems import Kind, Problem, Remedy

IMPOSSIBLE: Final = frozenset(
    {
        *(Remedy.SEND_LINK, Remedy.CHANGE_PERSON, Remedy.CHANGE_DIRECTORY),
        *(Remedy.ASSIGN_TOKEN, Remedy.CONFIRM_TOKEN, Remedy.VERIFY_CALLER),
    }
)


def fit_problems(problems: Iterable[Problem]) -> Iterator[Problem]:
    """A user without a method gets a bypass code, and then enrolls in the program."""
    for problem in problems:
        if problem.kind is Kind.NO_FACTOR:
            yield problem._replace(remedies=(Remedy.BYPASS,))
        elif problem.kind is not Kind.NO_MAIL:
            yield problem._replace(remedies=tuple(remedy for remedy in problem.remedies if remedy not in IMPOSSIBLE))
