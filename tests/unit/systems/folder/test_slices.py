"""The slices of a folder's containers, which systemd would stop at the beginning of a shutdown."""

from osvc_ha.cluster.types import Object
from osvc_ha.host import Completed, Host
from osvc_ha.systems.folder.client.slices import keep_slices


class Recording(Host):
    """This machine's systemd is left alone."""

    commands = ()

    def run(self, argv, *_):
        self.commands += (" ".join(argv),)
        return Completed(0, "", "")


def make_service(*parents):
    config = {f"container#{number}": {"run_args": f"--init\n--cgroup-parent={parent}"} for number, parent in enumerate(parents)}
    return Object("shop/svc/app", ("n1",), {}, config=config)


def test_each_slice_and_its_parents_outlast_a_shutdown(tmp_path):
    """A later start costs no reload. systemd's own slices, and what is no slice, stay as they are."""
    host = Recording()
    service = make_service("osvc_ha.shop_app.slice", "own-db.slice", "system-db.slice", "/plain", "../up.slice", "'open")
    for _ in range(2):
        keep_slices(service, host, tmp_path)
    assert {folder.name for folder in tmp_path.iterdir()} == {"osvc_ha.shop_app.slice.d", "own.slice.d", "own-db.slice.d"}
    assert (tmp_path / "own.slice.d/osvc-ha.conf").read_text().endswith("[Unit]\nDefaultDependencies=no\n")
    assert host.commands == ("systemctl daemon-reload",)


def test_a_node_without_systemd_gets_nothing(tmp_path):
    """Nothing stops its cgroups."""
    keep_slices(make_service("own.slice"), Recording(), tmp_path / "absent")
    assert not list(tmp_path.iterdir())
