"""The columns of tokens in tables, with their names in the lists of makers and servers, and in other languages."""

from collections.abc import Mapping
from typing import Final

from connectors.imports.people.columns import COLUMNS as PEOPLE
from connectors.imports.tables.headings import Headings

_WORDS: Final[Mapping[str, tuple[str, ...]]] = {
    "serial": (
        *("serial_number", "serial_no", "serial_nr", "sn", "esn", "device_serial"),
        *("token", "token_id", "token_no", "token_nr", "token_number", "Tokennummer", "Seriennummer", "Seriennr"),
        *("N° de série", "Numéro de série", "Numero di serie", "Seriale"),
        *(
            "Número de serie",
            "N.º de serie",
            "N.º serie",
            "Número de série",
            "N.º de série",
            "Serienummer",
            "Serienr",
            "Numer seryjny",
        ),
        *(
            "Nr seryjny",
            "Sériové číslo",
            "Výrobní číslo",
            "Výrobné číslo",
            "Sorozatszám",
            "Sarjanumero",
            "Număr de serie",
        ),
        *("Serijski broj", "Serijska številka", "Seri numarası", "Seri no", "Серийный номер", "Серійний номер"),
        *("Σειριακός αριθμός", "序列号", "序號", "シリアル番号", "일련번호"),
    ),
    "secret": (
        *("secret_key", "seed", "key", "secret_seed", "seed_value", "secret_value", "shared_secret", "seed_hex"),
        *("secret_hex", "secret_key_hex", "hex_seed", "seed_base32", "secret_base32", "secret_key_base32"),
        *(
            "Geheimer Schlüssel",
            "Geheimnis",
            "Schlüssel",
            "Schluessel",
            "Startwert",
            "Clé secrète",
            "Clé",
            "Secrète",
            "Graine",
        ),
        *("Chiave segreta", "Chiave", "Segreto", "Clave secreta", "Secreto", "Semilla", "Chave secreta", "Segredo"),
        *("Geheime sleutel", "Sleutel", "Tajny klucz", "Klucz tajny", "Klucz", "Tajný klíč", "Tajný kľúč"),
        *("Titkos kulcs", "Hemlig nyckel", "Hemmelig nøgle", "Hemmelig nøkkel", "Salainen avain", "Cheie secretă"),
        *("Tajni ključ", "Gizli anahtar", "Секретный ключ", "Секретний ключ", "Μυστικό κλειδί", "密钥", "密鑰"),
        *("シークレットキー", "秘密鍵", "비밀키"),
    ),
    "interval": (
        *("time_interval", "time_interval_in_seconds", "timestep", "time_step", "step", "period", "seconds"),
        *("time_window", "Intervall", "Zeitintervall", "Zeitschritt", "Zeitfenster", "Sekunden", "Intervalle"),
        *(
            "Intervalle de temps",
            "Période",
            "Período",
            "Periodo",
            "Intervallo",
            "Intervallo di tempo",
            "Intervalo",
            "Intervalo de tiempo",
        ),
        *("Intervalo de tempo", "Tijdsinterval", "Interwał", "Interwał czasowy", "Časový interval", "Időköz"),
        *("Tidsintervall", "Tidsinterval", "Aikaväli", "Интервал", "Інтервал", "时间间隔", "時間間隔", "시간 간격"),
        "更新間隔",
    ),
    "user": (
        "owner",
        "assigned_to",
        "assign_to",
        "assigned_user",
        "current_user",
        "users",
        "login_username",
        *PEOPLE["user"],
    ),
    "type": ("Typ", "Tipo"),
    "algorithm": (
        "algo",
        "hash_function",
        "hash_algorithm",
        "hashlib",
        "hash",
        "Algorithmus",
        "Algorithme",
        "Algoritmo",
    ),
    "digits": (
        "length",
        "len",
        "response_length",
        "code_length",
        "code_digits",
        "number_of_digits",
        "Cifre",
        "Dígitos",
        "Stellen",
        "Ziffern",
        "Chiffres",
    ),
    "counter": ("moving_factor", "event_counter", "Zähler", "Compteur", "Contatore", "Contador"),
}
COLUMNS: Final[Mapping[str, tuple[str, ...]]] = {
    # Many lists say what the columns are about: "TokenSN", "OTP length".
    **{
        name: (
            *words,
            *(f"{about} {word}" for about in ("token", "otp") for word in (name, *words)),
            *(f"{word} token" for word in words if name == "serial"),
        )
        for name, words in _WORDS.items()
    },
    # Of tokens that were used in another cluster, as written by `watchword token export`.
    "last_step": (),
    "drift": (),
    "interval_or_event": ("interval_or_counter",),  # multiOTP
}
_HEADINGS: Final = Headings(COLUMNS)


def is_heading(cell: str) -> bool:
    return any(_HEADINGS.columns([cell]))
