"""Images of other vendors, which name their superuser in other ways."""

import pytest

from osvc_ha.planner.errors import ApplyError
from osvc_ha.plugins.adoption import OldServer
from tests.support.nodes.private_engine import why_no_engine
from tests.support.stores.patroni_images import ADOPTION, adopt_container, ask, await_container, read_config

pytestmark = [pytest.mark.timeout(600), pytest.mark.skipif(bool(why_no_engine()), reason=why_no_engine())]
# As Bitnami's image: a uid without a name, settings outside of the data, and passwords on the socket too.
START = """
export PGDATA=/var/lib/postgresql/data
rm $PGDATA/postgresql.conf $PGDATA/pg_hba.conf
printf 'local all all md5\\nhost all all 0.0.0.0/0 md5\\n' >/tmp/pg_hba.conf
printf "listen_addresses = '*'\\nunix_socket_directories = '/tmp'\\nwork_mem = 7MB\\n" >/tmp/postgresql.conf
echo strong >/tmp/secret
exec postgres -D $PGDATA --config-file=/tmp/postgresql.conf --external_pid_file=/tmp/pid --hba_file=/tmp/pg_hba.conf
"""
ROLES = "CREATE ROLE shop LOGIN PASSWORD 'weak'; CREATE ROLE supabase_admin SUPERUSER LOGIN PASSWORD 'admin'"
BITNAMI = "BITNAMI_APP_NAME=postgresql"


def start_server(lab, engine):
    data = lab.run.directory / "old"
    mount = f"--volume={data}:/var/lib/postgresql/data"
    variables = "--env=POSTGRES_USER=postgres", "--env=POSTGRES_PASSWORD=strong", "--env=POSTGRES_DB=shop"
    engine.must("run", "--rm", "-i", "--network=none", *variables, mount, "postgres:old", "postgres", "--single", "postgres", text=ROLES)
    assert lab.host.run(["chown", "-R", "1001:0", str(data)]).code == 0
    options = "--user=1001", "--env=PGHOST=/tmp", "--env=PGUSER=postgres", "--entrypoint=sh"
    engine.must("run", "--detach", "--name=old", "--network=none", *options, mount, "postgres:old", "-ec", START)
    await_container(engine, "old")
    return data


def test_the_superuser_is_found_where_each_vendor_names_it(lab, engine):
    """Compose shows only POSTGRES_USER and POSTGRES_PASSWORD, if any. The server with Bitnami's layout then goes on as a member."""
    data = start_server(lab, engine)
    lab.give("patroni", settings=lab.run.directory / "settings.yml")
    config = read_config(lab, "n1")

    def describe(user, password, *variables):
        return OldServer((engine.program, "exec", "-i", "old"), user, password, ["172.18.0.0/16"], words=variables)

    bitnami = describe("shop", "weak", BITNAMI, "POSTGRES_USER=shop", "POSTGRESQL_POSTGRES_PASSWORD_FILE=/tmp/secret")
    supabase = describe("postgres", "admin", "POSTGRES_USER=supabase_admin")
    for old in (bitnami, describe("postgres", "", BITNAMI, "POSTGRESQL_PASSWORD=strong"), supabase):
        assert ADOPTION.survey(config, old, lab.host).size
    with pytest.raises(ApplyError, match="as the superuser postgres, by POSTGRESQL_POSTGRES_PASSWORD"):
        ADOPTION.survey(config, describe("postgres", "", BITNAMI, "POSTGRESQL_USERNAME=shop", "POSTGRESQL_PASSWORD=weak"), lab.host)

    lab.start_etcd("n1")
    adopt_container(lab, engine, data, bitnami, "stop")
    lab.start(*lab.nodes)
    assert ask(lab, "n2", "shop", "weak", "shop", "SHOW work_mem") == "7MB"
    assert "authentication failed" in ask(lab, "n1", "shop", "wrong", "shop", "SELECT 1")
