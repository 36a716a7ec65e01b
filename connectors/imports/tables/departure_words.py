"""Knows the words by which lists say that somebody has left, is away, or may not sign in."""

import re
from functools import lru_cache
from typing import Final
from unicodedata import normalize

# Beginnings of words, so that each of their forms is found.
_BEGINNINGS: Final = """
leaver former resign retire terminat dismiss departed deceased suspend inactiv disabled deactivat blocked delet remov
expired offboard redundant termed blockier archived deprovision ausgesch ausgetr austritt verlassen gekündigt kündig
freigest freistell ruhest pension rentner verstorben gestorben ehemalig inaktiv deaktiv gesperrt gelöscht löschen
entfern abgemeldet abgelaufen stillgelegt quitté démission licenci retrait décéd suspendu inactif désactiv bloqu
supprim jubilad despedid dimitid cesad fallecid desactivad bloquead eliminad desligad demitid aposentad falecid inativ
desativad cessat dimess dimission licenziat pensionat decedut sospes inattiv bloccat disattivat eliminat vertrokken
ontslag gepensioneerd pensioen overleden geschorst inactief geblokkeerd verwijderd zwolnion odszedł odeszła emeryt
zmarł zawieszon nieaktywn zablokowan usunięt odešel odešla odišiel odišla propuštěn výpověď důchod dôchodk zemřel
neaktiv smazán bývalý slutat sluttet fratrådt uppsagd oppsagt opsagt pensjon avliden avdød spärrad sperret spærret
slettet lähtenyt irtisanottu eläke eläkke kuollut estetty poistettu kilépett felmondott elbocsát nyugdíj elhunyt
letiltva törölve ayrıldı ayrılan istifa emekli vefat pasif askıda silindi plecat demisionat concediat decedat blocat
otišao otišla otkaz umirovljen blokiran obrisan odšel odšla odpoved upokojen izbrisan уволен уволил ушёл ушел ушла
пенси умер приостанов неактив заблокир удалён удален бывш звільнен пішов пенсі заблокован видален колишн αποχώρησε
παραιτήθηκε απολύθηκε συνταξιούχος ανενεργός lopettanut relieved stoppet ausgelaufen
"""
_AWAY_BEGINNINGS: Final = """
sabbatical maternity paternity parental absent furlough elternzeit mutterschutz beurlaubt karenz langzeitkrank
excedencia afastad aspettativa verlof mateřsk rodičovsk föräldraledig tjänstledig permisjon barsel sjukskriv sykmeldt
sygemeldt izinli concediu porodilj porodnišk декрет відпустк
"""
_WHOLE: Final = """
alumni frozen left leaving quit gone fired dead rente weg raus verst ehem parti partie baja saiu
fost bivši były była keluar radiation radié مستقيل
退職 退職済 離職 离职 已离职 퇴사 퇴직
"""
_AWAY_WHOLE: Final = "ruht ruhend ziek gyes notice"
_PHRASES: Final = re.compile(
    r"†|\b(?:garden leave|laid off|no longer|not active|last day|let go|contract ended|do not enable|nie pracuje|ya no"
    r"|letzter (?:arbeits)?tag|passed away|nicht mehr|a\. ?d\.|i\. ?r\.|fin de contrat|ne .* plus|uit dienst|niet meer"
    r"|ex[- ]?(?:staff|empl|mitarb|col+[ae]|medewerk|funcion|trab|dipend|salari)"
    r"|oud-?(?:medewerk|colleg)|tidligere ansat|anciens? (?:salari|coll)"
    r"|z{2,}[_ -]|p45 (?:sent|issued)|fin de cdd|abscond|fuori servizio|non attivo|işten ç)",
    re.IGNORECASE,
)
_AWAY_PHRASES: Final = re.compile(
    r"\b(?:on (?:\w+ )?leave|leave of absence|(?:sick|medical) leave|long[- ]term sick|en congé|arrêt maladie"
    r"|baja (?:por (?:[mp]aternidad|enfermedad)|médica|[mp]aternal)"
    r"|urlop (?:macierz|wychow|bezpł)|doğum izni|в отпуске)"
    r"|\b(?:until|till|bis|jusqu'au|hasta|até|fino al|tot|do|до)\b.*\d[./-]\d",
    re.IGNORECASE,
)
CHARACTERS_MAX: Final = 500  # at the beginning of a text
_WORD: Final = re.compile(r"[^\W\d_]+")
# Such words with another meaning. A GUID may have the digits "dead".
_OTHER: Final = re.compile(
    r"\b(?:[0-9a-f]{4,12}-){4}[0-9a-f]{12}\b|\b[0-9a-f]{16,}\b"
    r"|planta baja|nie pracuje w\b|left (?:a )?(?:vm|msg|message|voicemail)",
    re.IGNORECASE,
)
_MARKS: Final = re.compile("[\u0300-\u036f]")


def _plain(text: str) -> str:
    """In small letters without accents."""
    return _MARKS.sub("", normalize("NFKD", text.casefold()))


class _Words:
    def __init__(self, beginnings: str, whole: str, phrases: re.Pattern[str]) -> None:
        self._stems = tuple(map(_plain, beginnings.split()))
        self._whole = frozenset(map(_plain, whole.split()))
        self._phrases = phrases

    def are_in(self, text: str) -> bool:
        text = _OTHER.sub(" ", text[:CHARACTERS_MAX])
        is_said = any(word in self._whole or word.startswith(self._stems) for word in _WORD.findall(_plain(text)))
        return is_said or bool(self._phrases.search(text))


_LEFT: Final = _Words(_BEGINNINGS, _WHOLE, _PHRASES)
_AWAY: Final = _Words(_AWAY_BEGINNINGS, _AWAY_WHOLE, _AWAY_PHRASES)


@lru_cache(maxsize=1_000)
def says_left(text: str) -> bool:
    """Whether a text has such a word."""
    return _LEFT.are_in(text) or _AWAY.are_in(text)


def says_only_away(text: str) -> bool:
    """Whether its words are those for people who will come back, or have not left yet."""
    return _AWAY.are_in(text) and not _LEFT.are_in(_AWAY_PHRASES.sub("", text))
