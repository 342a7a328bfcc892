"""A FastMCP server with one tool for each kind of result: fastmcp run FILE."""

from fastmcp import Context, FastMCP
from fastmcp.exceptions import ToolError
from pydantic import BaseModel, Field

server = FastMCP("directory", instructions="Select a team before you ask for the selected team.")


class User(BaseModel):
    name: str = Field(pattern=r"^[a-z]+$")
    manager: str | None = None


@server.tool(annotations={"readOnlyHint": True})
def list_users(limit: int = 10) -> list[User]:
    """Return a list, which FastMCP wraps in an object."""
    return [User(name="ada"), User(name="grace", manager="ada")][:limit]


@server.tool
def promote_user(user: User) -> User:
    """Take and return a model."""
    return User(name=user.name)


@server.tool
def unusual_values() -> dict:
    """Return values that decoding and encoding can change."""
    return {
        "z": 2**63 + 1,
        "a": 1.0,
        "small": 1e-30,
        "text": "\u2028\0\U0001f600",
        "nothing": None,
    }


@server.tool
async def select_team(team: str, context: Context) -> None:
    """Store a value in the session, and return nothing."""
    await context.info("selecting")
    await context.report_progress(1, 1)
    await context.set_state("team", team)


@server.tool
async def selected_team(context: Context) -> str:
    """Read the value from the session."""
    return await context.get_state("team")


@server.tool
def remove_user() -> str:
    """Fail."""
    raise ToolError("the directory is read-only")
