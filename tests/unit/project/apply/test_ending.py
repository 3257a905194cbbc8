"""What `leave` fetches, so that Compose runs what the cluster has run."""

import pytest

from osvc_ha.project.apply.ending import list_moving_places
from osvc_ha.project.plan.record import Place, Record
from osvc_ha.project.plan.revision import Revision, Verb

PLACES = [
    Place("/srv/shop/uploads", "web", "/uploads", "shop/svc/web", "/copies/uploads"),
    Place("/srv/shop/html", "web", "/html", "shop/svc/web", "/copies/html", is_written=False),
    Place("/etc/ssl/certs", "web", "/certs", "shop/svc/web", "/copies/certs", is_written=False),
]
RECORD = Record("shop", "n1", "/srv/shop", "/srv/shop/opensvc", ["/srv/shop/compose.yaml"], [], {}, ["web"], PLACES, [])


@pytest.mark.parametrize(
    ("verb", "source", "node", "fetched"),
    [
        (Verb.UPDATE, "n1", "n1", ["/uploads"]),
        (Verb.UPDATE, "", "n1", ["/uploads", "/html"]),
        (Verb.UPDATE, "n2", "n1", ["/uploads", "/html"]),
        (Verb.ROLLBACK, "n1", "n1", ["/uploads", "/html"]),
        (Verb.UPDATE, "n1", "n2", ["/uploads", "/html", "/certs"]),
    ],
)
def test_pages_that_came_from_another_directory_go_back_to_compose_too(verb, source, node, fetched):
    """The home has other pages after an update from a laptop, or a rollback. Its own system folders are never replaced."""
    revision = Revision(5, verb, 0.0, RECORD, source=source)
    assert [place.target for place in list_moving_places(revision, node)] == fetched
