"""An MCP client of programs that speak it on standard input and output."""

import json
import subprocess

ABLE = {"sampling": {}, "elicitation": {}, "roots": {"listChanged": True}}


class Conversation:
    """With a program that speaks MCP on standard input and output, line by line."""

    def __init__(self, *command, **settings):
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, **settings)
        self.number = 0
        self.root = "file:///here"  # returned for roots/list
        self.heard = []
        self.ask("initialize", protocolVersion="2025-11-25", capabilities=ABLE,
                 clientInfo={"name": "test", "version": "1"})
        self.say(method="notifications/initialized")

    def say(self, **message):
        self.process.stdin.write(json.dumps({"jsonrpc": "2.0", **message}) + "\n")
        self.process.stdin.flush()

    def ask(self, method, **params):
        """The answer to a request; questions meanwhile are answered."""
        self.number += 1
        self.say(id=self.number, method=method, params=params)
        return self.hear(lambda message: message.get("id") == self.number and "method" not in message)

    def hear(self, wanted):
        """The first message that is wanted, also of those that came before."""
        for message in self.heard:
            if wanted(message):
                return message
        while True:
            line = self.process.stdout.readline()
            if not line.startswith("{"):
                assert line, "it ended"
                continue  # some greet people there
            message = json.loads(line)
            self.heard.append(message)
            if message.get("method") == "roots/list":
                self.say(id=message["id"], result={"roots": [{"uri": self.root, "name": "here"}]})
            elif "id" in message and "method" in message:
                self.say(id=message["id"], result={"action": "accept", "content": {"name": "Ada"}})
            if wanted(message):
                return message

    def notified(self, what):
        return self.hear(lambda message: message.get("method") == f"notifications/{what}")

    def call(self, name, **arguments):
        """The texts of a tool's result, or its error."""
        answer = self.ask("tools/call", name=name, arguments=arguments)
        if "error" in answer:
            return answer["error"]["message"]
        return "\n".join(part["text"] for part in answer["result"]["content"])

    def close(self):
        self.process.stdin.close()
        self.process.wait(timeout=30)
