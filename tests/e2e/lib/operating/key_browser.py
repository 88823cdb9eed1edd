"""What the tests of the key browser share."""

from third_party.browser import CONTROL

MARKUP = "<img src=x onerror=alert(1)>&amp;\"'#?%41+ü"


def visit(page, http, place=""):
    page.driver.get(f"{http.url}/#token={http.token}&{place}")


def search_for(page, text):
    page.find("#filter").send_keys(CONTROL, "a")
    page.type(text)
