"""`--device`, `--sysctl` and `--privileged`, and the flags that remove them."""

import pytest

from diegod.cli.definition.container_flags import ContainerFlags
from diegod.cli.lrp.removal_flags import RemovalFlags
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.v1.definition_pb2 import ContainerOptions, HostDevice, LrpDefinition


def test_the_options_are_set_replaced_and_removed() -> None:
    lrp = LrpDefinition()
    ContainerFlags(privileged=True, device=["/dev/a:/dev/b"], sysctl=["net.x=1 2"]).apply(lrp)
    ContainerFlags(device=["/dev/b:r"]).apply(lrp)
    device = HostDevice(host_path="/dev/b", permissions="r")
    assert lrp.container == ContainerOptions(
        privileged=True, devices=[device], sysctls={"net.x": "1 2"}
    )
    RemovalFlags(device_rm=["/dev/b"], sysctl_rm=["net.x"]).apply(lrp)
    ContainerFlags(privileged=False).apply(lrp)
    assert not lrp.HasField("container")


@pytest.mark.parametrize(
    "flags",
    [
        ContainerFlags(device=["dri"]),
        ContainerFlags(device=["/a:/b:/c"]),
        ContainerFlags(sysctl=["net.x"]),
        RemovalFlags(device_rm=["/dev/a"]),
        RemovalFlags(sysctl_rm=["net.x"]),
    ],
)
def test_an_invalid_flag_is_a_usage_error(flags: ContainerFlags | RemovalFlags) -> None:
    with pytest.raises(CliError) as raised:
        flags.apply(LrpDefinition())
    assert raised.value.status == USAGE
