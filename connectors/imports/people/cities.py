"""Knows the countries of large cities, by which firms name their offices."""

from functools import cache
from typing import Final
from unicodedata import normalize

_CITIES: Final = {
    "AE": "Dubai, Abu Dhabi",
    "AR": "Buenos Aires",
    "AT": "Wien, Vienna, Graz, Linz, Salzburg, Innsbruck, Klagenfurt, Bregenz, Dornbirn, Wels, Villach",
    "AU": "Sydney, Melbourne, Brisbane, Perth, Adelaide, Canberra",
    "BE": "Brussel, Brussels, Bruxelles, Brüssel, Antwerpen, Antwerp, Anvers, Gent, Ghent, Liège, Leuven, Namur",
    "BG": "София, Plovdiv",
    "BR": "São Paulo, Rio de Janeiro, Brasília, Curitiba, Belo Horizonte",
    "CH": "Zürich, Zuerich, Genève, Geneva, Genf, Basel, Bern, Lausanne, Lugano, Luzern, Zug, St. Gallen, Winterthur",
    "CL": "Santiago",
    "CN": "Beijing, Shanghai, Shenzhen, Guangzhou, Suzhou",
    "CO": "Bogotá, Medellín",
    "CZ": "Praha, Prague, Prag, Brno, Ostrava, Plzeň",
    "DE": "Berlin, Hamburg, München, Muenchen, Munich, Köln, Cologne, Frankfurt, Stuttgart, Düsseldorf, Leipzig, "
    "Dresden, Hannover, Nürnberg, Bremen, Essen, Dortmund, Bonn, Aachen, Karlsruhe, Mannheim, Freiburg",
    "DK": "København, Copenhagen, Köpenhamn, Kopenhagen, Aarhus, Århus, Odense, Aalborg, Esbjerg",
    "EE": "Tallinn, Tartu",
    "EG": "Cairo",
    "ES": "Madrid, Barcelona, Valencia, Sevilla, Bilbao, Málaga, Zaragoza, Vigo",
    "FI": "Helsinki, Helsingfors, Espoo, Tampere, Turku, Oulu, Vantaa",
    "FR": "Paris, Lyon, Marseille, Toulouse, Lille, Bordeaux, Nantes, Strasbourg, Nice, Grenoble, Rennes, Metz",
    "GB": "London, Londres, Manchester, Birmingham, Leeds, Glasgow, Edinburgh, Bristol, Belfast, Cardiff, Liverpool",
    "GR": "Athens, Αθήνα, Thessaloniki",
    "HR": "Zagreb, Split",
    "HU": "Budapest, Debrecen, Győr",
    "ID": "Jakarta",
    "IE": "Dublin, Cork, Galway, Limerick",
    "IL": "Tel Aviv, Haifa",
    "IN": "Mumbai, Delhi, New Delhi, Bangalore, Bengaluru, Hyderabad, Chennai, Pune, Kolkata, Gurgaon, Gurugram, Noida",
    "IS": "Reykjavík",
    "IT": "Roma, Rome, Milano, Milan, Mailand, Torino, Turin, Napoli, Bologna, Firenze, Genova, Bolzano, Bozen",
    "JP": "Tokyo, Osaka",
    "KE": "Nairobi",
    "KR": "Seoul",
    "LI": "Vaduz",
    "LT": "Vilnius, Kaunas",
    "LV": "Rīga",
    "MA": "Casablanca, Rabat",
    "MX": "Mexico City, Ciudad de México, CDMX, Monterrey, Guadalajara",
    "MY": "Kuala Lumpur",
    "NG": "Lagos",
    "NL": "Amsterdam, Rotterdam, Den Haag, The Hague, Utrecht, Eindhoven, Groningen, Breda, Maastricht",
    "NO": "Oslo, Bergen, Trondheim, Stavanger, Tromsø, Kristiansand",
    "NZ": "Auckland, Wellington, Christchurch",
    "PE": "Lima",
    "PH": "Manila, Cebu",
    "PL": "Warszawa, Warsaw, Warschau, Kraków, Wrocław, Poznań, Gdańsk, Łódź, Katowice",
    "PT": "Lisboa, Lisbon, Porto, Braga",
    "RO": "București, Bucharest, Cluj, Cluj-Napoca, Timișoara, Iași",
    "RS": "Beograd, Belgrade, Novi Sad",
    "SA": "Riyadh, Jeddah",
    "SE": "Stockholm, Göteborg, Gothenburg, Malmö, Uppsala, Lund, Linköping",
    "SI": "Ljubljana, Maribor",
    "SK": "Bratislava, Košice, Žilina",
    "TH": "Bangkok",
    "TR": "İstanbul, Ankara, İzmir",
    "UA": "Kyiv, Kiev, Київ, Lviv",
    "US": "New York, NYC, Chicago, Los Angeles, San Francisco, Boston, Seattle, Austin, Dallas, Houston, Atlanta, "
    "Denver, Miami",
    "VN": "Hanoi, Ho Chi Minh City",
    "ZA": "Johannesburg, Cape Town",
}
WITH_CITIES: Final = tuple(_CITIES)


def country_of_city(name: str) -> str:
    """The country's two letters; "" if the city isn't known."""
    return _countries().get(_folded(name), "")


@cache
def _countries() -> dict[str, str]:
    return {_folded(city): country for country, cities in _CITIES.items() for city in cities.split(", ")}


def _folded(name: str) -> str:
    return "".join(filter(str.isalpha, normalize("NFKD", name.casefold())))
