"""The deployment that the tests of a file share."""

import pytest

from deployment import ComposeDeployment
from engine import NoEngine


@pytest.fixture(scope="module")
def boxes(request):
    """The containers of the file's COMPOSE_DIRECTORY, NAMES and NETWORK. Each test must leave them healthy."""
    module = request.module
    try:
        with ComposeDeployment(
            module.COMPOSE_DIRECTORY, module.NAMES, module.NETWORK
        ) as deployment:
            yield deployment
    except NoEngine as why:
        pytest.skip(str(why))
