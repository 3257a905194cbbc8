"""Which differences between members are named."""

from osvc_ha.planner.tuning import InForce, differences

MEMBERS = {"n1": InForce("7", {"a": "1", "b": "1"}), "n2": InForce("7", {"a": "2", "b": "1", "c": "1"}), "n3": InForce("7", {"a": "1"})}


def test_each_value_is_named_with_its_members():
    """A setting that only some have is no difference."""
    assert list(differences(MEMBERS, "x.", ())) == [
        "a differs between the members: '1' on n1 and n3, '2' on n2; set x.a in the service's [env]"
    ]


def test_another_version_and_a_setting_of_the_service_are_left_out():
    """An upgrade is no reason for warnings, and the setting has its own."""
    assert not list(differences({**MEMBERS, "n2": MEMBERS["n2"]._replace(version="8")}, "x.", ()))
    assert not list(differences(MEMBERS, "x.", {"x.a"}))
