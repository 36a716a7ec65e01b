"""Knows the words by which lists say that a token is in use, was returned, or must not be used."""

import re
from enum import Enum
from functools import lru_cache
from typing import Final, NamedTuple

from connectors.imports.people.values import STATE_WORDS
from connectors.imports.tables.cells import EMPTY


class Fate(Enum):
    """What has become of a token that its user no longer has."""

    OUT_OF_USE = "lost, broken or the like"
    RETURNED = "returned"


class Verdict(NamedTuple):
    """`where`: what says it, such as `the column "Status"`."""

    fate: Fate
    where: str


EMPTY_CELLS: Final = frozenset({"", "-", *map(str.lower, EMPTY)})
IN_STOCK: Final = frozenset(
    """unassigned, available, free, in stock, stock, frei, lager, auf lager, en stock, libre, libero, disponible,
disponibile, in magazzino, en almacén, em estoque, ready to deploy, ledig, voorraad""".replace("\n", " ").split(", ")
)
IN_USE: Final = frozenset(
    (
        *IN_STOCK,
        *(word for word, may in STATE_WORDS.items() if may),
        *"""in use, used, assigned, issued, handed out, new, spare, valid, working, ready, deployed, ausgegeben,
vergeben, zugewiesen, in benutzung, in gebrauch, neu, reserve, attribué, nouveau, in uso, asignado, assegnato, en uso,
em uso, in gebruik""".replace("\n", " ").split(", "),
    )
)
# These say it only if they are all that a cell has: a person may be locked out, and a battery removed.
_STATES: Final = frozenset(
    """disabled deactivated inactive suspended blocked locked retired deleted removed expired missing faulty dead hs
baja bajas decommissioned archived inativo ausgemustert vyřazen vyřazeno
deaktiviert inaktiv abgelaufen révoqué désactivé inactif bloqué défectueux expiré revocato disattivato bloccato
difettoso scaduto revocado desactivado bloqueado defectuoso caducado""".split()  # noqa: SIM905 - easier to read
)
# These say it at the beginning of a text, too, as in "lost 12/10/2026" and "zgubiony, ticket 17".
_OUT_OF_USE: Final = """
lost stolen revoked defective defect broken damaged destroyed disposed scrapped do.not.use out.of.(?:use|order)
verloren(?:e|er|es)? verlust gestohlen(?:e|er)? gesperrt(?:e|er)? defekt(?:e|er)? kaputt(?:e|er)? entsorgt perdue?s?
volée?s? cassée?s? hors.service smarrit[oaie] pers[oi] rubat[oaie] rott[oaie] guast[oaie] perdid[oa]s? robad[oa]s?
roubad[oa]s? extraviad[oa]s? rotos? kwijt kapot gestolen zgubion[yoae] skradzion[yoae] uszkodzon[yoae] ztracen[oaýé]?
ukraden[oaýé]? rozbit[oaýé] stratený borttappade? förlorade? stulen trasig tabt stjålet mistet ødelagt kadonnut rikki
varastettu elveszett ellopták pierdut furat izgubljen[oa]? kayıp çalındı bozuk утерян потерян украден сломан
втрачен[оий]* загублен[оий]* χάθηκε χαμένο com.defeito dismess[oaie] списан arızalı zagubion[yoae] utracon[yoae]
odcizen[oaýé]? odcudzen[oaýé] ukradnut[oaýé]
"""
_RETURNED: Final = """
returned handed.(?:back|in) checked.in zurück zurückgegeben(?:e|er)? rückgabe rendue?s? restituée?s? ritirat[oaie]
restituit[oaie] devuelt[oa]s? devolvid[oa]s? ingeleverd zwrócon[yoae] vrácen[oaýé]? återlämnade? возвращ[её]н
iade.edildi zwrot afleveret tilbageleveret returneret returnert innlevert inlämnad palautettu visszaadva vrátené vraćeno
"""
_PATTERNS: Final = {
    fate: re.compile(rf"(?<![^\W_])(?:{'|'.join(words.split())})(?![^\W_]|['’]\w)|{without_spaces}", re.IGNORECASE)
    for fate, words, without_spaces in (
        (Fate.OUT_OF_USE, _OUT_OF_USE, "紛失|盗難|故障|丢失|遗失|遺失|분실|고장"),
        (Fate.RETURNED, _RETURNED, "返却"),
    )
}
_OTHER_HEADINGS: Final = {
    Fate.OUT_OF_USE: re.compile(rf"(?:{'|'.join(sorted(_STATES - {'hs', 'dead'}))})", re.IGNORECASE),
    Fate.RETURNED: re.compile(
        r"(?:date |datum |fecha |data |de |di )*(?:return|retour|rückgabe|rücknahme|restitu|devol|inname|inlever)"
        r"|(?:date |check(?:ed)?.?|sign(?:ed)?.?)(?:in|back)(?: date)?$",
        re.IGNORECASE,
    ),
}
_REPORTED: Final = re.compile(r"^(?:(?:token|fob|key|reported|marked|as|als|is|was|déclarée?)\s+)+")
_FOUND: Final = re.compile(
    r"(?<!not )(?<!never )(?<!nicht )(?<!non )"
    r"\b(?:found|re-?issued|reassigned|(?:wieder)?gefunden|retrouvée?|ritrovat[oa])\b"
)
_IN_NAME: Final = re.compile(r"^(lost|stolen|broken|returned|verloren|defekt)$|\(([^()]*)\)$", re.IGNORECASE)
_WORD: Final = re.compile(r"[^\W\d_]+")
# What makers write in place of a user, in their lists for Entra ID.
_PLACEHOLDER: Final = re.compile(r"(?:user(?:name)?|upn)@(?:your-?)?(?:domain|tenant)\.\w+")
_SEVERAL: Final = re.compile(r"tokens|fobs|keys|jetons|(?:ene|te) token|:\s*$", re.IGNORECASE)
TITLE_WORDS_MAX: Final = 4
CHARACTERS_MAX: Final = 500  # at the beginning of a text


@lru_cache(maxsize=1_000)
def fate_in_cell(text: str) -> Fate | None:
    """What a state or a remark says beyond doubt."""
    text = text.strip()[:CHARACTERS_MAX].lower()
    if text in _STATES:
        return Fate.OUT_OF_USE
    if _FOUND.search(text):  # so it is in use again
        return None
    text = _REPORTED.sub("", text)
    fate = next((fate for fate, words in _PATTERNS.items() if words.match(text)), None)
    return fate and fate_mentioned(text)  # a token that was returned broken is broken


@lru_cache(maxsize=1_000)
def fate_mentioned(text: str) -> Fate | None:
    """What a text may say, anywhere in it. It may also be about another token, as in "replaces the lost one"."""
    return next((fate for fate, words in _PATTERNS.items() if words.search(text[:CHARACTERS_MAX])), None)


def fate_in_title(text: str) -> Fate | None:
    """What the title of a section or a sheet says beyond doubt, such as "Lost tokens" or "Jetons perdus"."""
    words = [word for word in _WORD.findall(text[:CHARACTERS_MAX].lower()) if not re.match("tok|jeton|fob", word)]
    if len(words) > TITLE_WORDS_MAX:
        return None
    return fate_in_cell(" ".join(words)) or fate_in_cell(re.split(" [-–] |/", text)[-1])  # "Leavers - returned"


def is_title(comment: str) -> bool:
    """Whether a comment about what is lost or returned seems to be for all lines below it, and not only the next."""
    return bool(fate_mentioned(comment) and _SEVERAL.search(comment))


def is_nobody(user: str) -> bool:
    """Whether a cell says that a token has no user. Without brackets, most such words are names, too."""
    word = user.lower()
    if _PLACEHOLDER.fullmatch(word):
        return True
    return word in ("", "-", "spare", "unassigned") or (word[:1] == "(" and word.strip("()") in (*IN_STOCK, "spare"))


def fate_in_name(text: str) -> Fate | None:
    """What people write in the place of a user, or behind one. Some words of other languages are names, too."""
    found = _IN_NAME.search(text)
    return fate_in_cell(found[1] or found[2]) if found else None


def fate_in_heading(heading: str) -> Fate | None:
    """What a cross or a date says in the column with this heading."""
    heading = re.sub(r"^is[_ ]?", "", heading.strip(), flags=re.IGNORECASE).replace("_", " ")
    other = next((fate for fate, words in _OTHER_HEADINGS.items() if words.match(heading)), None)
    return fate_in_cell(heading) or fate_in_title(re.sub("(?i)date|datum|reported", "", heading)) or other
