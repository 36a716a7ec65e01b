"""Knows the countries by their names and codes, as people write them."""

import re
from functools import cache
from importlib.resources import files
from importlib.util import module_from_spec, spec_from_file_location
from typing import Final

from phonenumbers import SUPPORTED_REGIONS

# ISO 3166's codes of three letters, each with its code of two.
_CODES: Final = """
ABWAW AFGAF AGOAO AIAAI ALAAX ALBAL ANDAD AREAE ARGAR ARMAM ASMAS ATAAQ ATFTF ATGAG AUSAU AUTAT AZEAZ BDIBI
BELBE BENBJ BESBQ BFABF BGDBD BGRBG BHRBH BHSBS BIHBA BLMBL BLRBY BLZBZ BMUBM BOLBO BRABR BRBBB BRNBN BTNBT
BVTBV BWABW CAFCF CANCA CCKCC CHECH CHLCL CHNCN CIVCI CMRCM CODCD COGCG COKCK COLCO COMKM CPVCV CRICR CUBCU
CUWCW CXRCX CYMKY CYPCY CZECZ DEUDE DJIDJ DMADM DNKDK DOMDO DZADZ ECUEC EGYEG ERIER ESHEH ESPES ESTEE ETHET
FINFI FJIFJ FLKFK FRAFR FROFO FSMFM GABGA GBRGB GEOGE GGYGG GHAGH GIBGI GINGN GLPGP GMBGM GNBGW GNQGQ GRCGR
GRDGD GRLGL GTMGT GUFGF GUMGU GUYGY HKGHK HMDHM HNDHN HRVHR HTIHT HUNHU IDNID IMNIM INDIN IOTIO IRLIE IRNIR
IRQIQ ISLIS ISRIL ITAIT JAMJM JEYJE JORJO JPNJP KAZKZ KENKE KGZKG KHMKH KIRKI KNAKN KORKR KWTKW LAOLA LBNLB
LBRLR LBYLY LCALC LIELI LKALK LSOLS LTULT LUXLU LVALV MACMO MAFMF MARMA MCOMC MDAMD MDGMG MDVMV MEXMX MHLMH
MKDMK MLIML MLTMT MMRMM MNEME MNGMN MNPMP MOZMZ MRTMR MSRMS MTQMQ MUSMU MWIMW MYSMY MYTYT NAMNA NCLNC NERNE
NFKNF NGANG NICNI NIUNU NLDNL NORNO NPLNP NRUNR NZLNZ OMNOM PAKPK PANPA PCNPN PERPE PHLPH PLWPW PNGPG POLPL
PRIPR PRKKP PRTPT PRYPY PSEPS PYFPF QATQA REURE ROURO RUSRU RWARW SAUSA SDNSD SENSN SGPSG SGSGS SHNSH SJMSJ
SLBSB SLESL SLVSV SMRSM SOMSO SPMPM SRBRS SSDSS STPST SURSR SVKSK SVNSI SWESE SWZSZ SXMSX SYCSC SYRSY TCATC
TCDTD TGOTG THATH TJKTJ TKLTK TKMTM TLSTL TONTO TTOTT TUNTN TURTR TUVTV TWNTW TZATZ UGAUG UKRUA UMIUM URYUY
USAUS UZBUZ VATVA VCTVC VENVE VGBVG VIRVI VNMVN VUTVU WLFWF WSMWS YEMYE ZAFZA ZMBZM ZWEZW
"""
# What people write instead, also in addresses.
_OTHER_NAMES: Final = {
    "GB": ("UK", "England", "Great Britain", "Großbritannien", "Scotland", "Wales", "Northern Ireland"),
    "US": ("America", "United States of America", "U.S."),
    "DE": ("D", "BRD"),
    "AT": ("A",),
    "BE": ("B",),
    "CZ": ("Czechia", "Tschechien", "Česko"),
    "DK": ("Danmark",),
    "ES": ("E",),
    "FI": ("Suomi",),
    "FR": ("F",),
    "GR": ("EL",),
    "HR": ("Hrvatska",),
    "HU": ("H", "Magyarország"),
    "IT": ("I",),
    "LI": ("FL",),
    "LU": ("L",),
    "NL": ("Holland", "The Netherlands"),
    "NO": ("N", "Norge"),
    "PT": ("P",),
    "RO": ("România",),
    "RU": ("Russian Federation",),
    "SE": ("S",),
    "SK": ("Slovak Republic",),
    "TR": ("Türkiye",),
}


def country_code(text: str) -> str:
    """The country's two letters; "" if there is no such country. `text`: its name in a language, or a code."""
    code = text.strip().upper()
    if code not in SUPPORTED_REGIONS:
        code = _names().get(_folded(text), "")
    return code if code in SUPPORTED_REGIONS else ""


@cache
def _names() -> dict[str, str]:
    found = {
        _folded(name): code
        for code, names in _names_by_language().items()
        for name in names.values()
        if not name.startswith("*")  # the same as another language's
    }
    found |= {_folded(long): short for long, short in re.findall(r"(\w{3})(\w{2})", _CODES)}
    return found | {_folded(name): code for code, names in _OTHER_NAMES.items() for name in names}


def _names_by_language() -> dict[str, dict[str, str]]:
    """Each country's names. An ordinary import would load all towns of the world, too, in 5 s and 190 MiB."""
    spec = spec_from_file_location("phonenumbers.geodata.locale", str(files("phonenumbers") / "geodata" / "locale.py"))
    assert spec is not None, "it is a file of Python"
    assert spec.loader is not None
    module = module_from_spec(spec)
    spec.loader.exec_module(module)
    return dict(module.LOCALE_DATA)


def _folded(text: str) -> str:
    return "".join(filter(str.isalnum, text.casefold()))
