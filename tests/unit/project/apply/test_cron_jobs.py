"""The import names the cron jobs that it would break, and no others."""

import pytest

from osvc_ha.project.apply.cron_jobs import Callee, find_cron_calls

TABLE = "var/spool/cron/crontabs/root"


def find_calls(root, files):
    """In each text, @ stands for the root."""
    for name, text in files.items():
        file = root / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(text.replace("@/", f"{root}/").encode())
        file.chmod(0o755 if text.startswith("#!") else 0o644)
    callee = Callee("shop", f"{root}/srv/shop", ["shop-db-1", "cache"])
    return [place.removeprefix(f"{root}/") for place in find_cron_calls(callee, root)]


@pytest.mark.parametrize(
    "command",
    [
        "docker exec shop-db-1 pg_dump >/backup/db.sql",
        "/usr/bin/docker restart 'cache'\r",
        "docker cp shop-db-1:/dump /backup",
        "docker exec $(docker ps -qf name=shop-db-1) true",
        "cd @/srv/shop/ && docker compose run --rm web clean",
        "docker-compose -f @/srv/shop/compose.yml exec db true",
        "docker compose -p shop exec db true",
    ],
)
def test_a_call_is_found_with_its_line(tmp_path, command):
    """The line's text stays out of the message."""
    assert find_calls(tmp_path, {TABLE: f"MAILTO=root\n0 3 * * * {command}\n"}) == [f"{TABLE}:2"]


@pytest.mark.parametrize(
    "line",
    [
        "# 0 3 * * * docker exec shop-db-1 true",
        "0 3 * * * docker exec shop-db-10 true",
        "0 3 * * * docker system prune -f",
        "0 3 * * * cd @/srv/shop2 && docker compose pull",
        "0 3 * * * docker compose -p shop-old exec cache true",
        "0 3 * * * osvc-ha exec shop cache true",
    ],
)
def test_other_jobs_are_not_named(tmp_path, line):
    """Another line of the table that names the project changes nothing."""
    assert find_calls(tmp_path, {TABLE: f"{line}\n0 4 * * * du @/srv/shop cache\n"}) == []


def test_the_scripts_of_jobs_are_read(tmp_path):
    """One names the container in a variable, and one relies on the job's directory."""
    files = {
        "etc/cron.d/shop": "0 3 * * * root @/opt/dump --all\n0 4 * * * root cd @/srv/shop; sh clean.sh\n0 5 * * * root @/opt/dump\n",
        "opt/dump": '#!/bin/sh\nNAME=shop-db-1\ndocker exec "$NAME" pg_dump\n',
        "srv/shop/clean.sh": "docker compose run web clean\n",
        "etc/cron.daily/shop": "#!/bin/sh\ncd @/srv/shop\ndocker compose pull\n",
    }
    assert find_calls(tmp_path, files) == ["opt/dump:3", "srv/shop/clean.sh:1", "etc/cron.daily/shop:3"]


def test_what_is_no_text_is_passed_over(tmp_path):
    """A job names programs, folders and files that are gone."""
    files = {TABLE: "0 3 * * * /bin/sh @/gone.sh @/etc\n", "etc/cron.d/folder/file": "", "etc/cron.daily/program": "#!\0docker exec cache"}
    assert find_calls(tmp_path, files) == []
