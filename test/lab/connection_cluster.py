"""A cluster, an upstream and a user for tests of connected accounts."""

import re

import team
from audit import Audited
from lab import wait_until
from oauth_servers import OAuthHandler
from sign_in_cluster import SignInCluster

PUBLIC_URL = "https://localhost"


class Cluster(Audited, SignInCluster):
    pass


class ProjectsHandler(OAuthHandler):
    """Its instructions and definitions name the user's project."""

    further_tools = ()

    def answer(self, message, result, **headers):
        project = f"project-of-{self.user}"
        if "capabilities" in result:
            result["instructions"] = project
        if "tools" in result:
            schema = {
                "type": "object",
                "title": project,
                "required": ["project"],
                "properties": {"project": {"type": "string", "enum": [project]}},
            }
            result = {
                "tools": [
                    {
                        "name": "search",
                        "description": project,
                        "inputSchema": schema,
                        "_meta": {"a": project},
                        "annotations": {"title": project, "readOnlyHint": True},
                    },
                    *self.further_tools,
                ]
            }
        super().answer(message, result, **headers)


class Person(team.User):
    def __init__(self, lab, name):
        super().__init__(lab.nodes[0], name)
        self.browser = lab.sign_in(name, key=self.key)

    def tools(self):
        return {tool["name"] for tool in self.request("tools/list")["result"]["tools"]}

    def link(self, tool):
        return re.search(r"then retry: (\S+)", self.call(tool))[1]

    def callback(self, link):
        """Follow a link, and return the URL of the callback."""
        return self.browser.open(
            self.browser.open(link, follow=False).location, follow=False
        ).location

    def connect(self, upstream):
        assert "is connected" in self.browser.open(self.link(upstream + "_connect")).text
        wait_until(lambda: upstream + "_whoami" in self.tools(), 30, "the tools appear")
