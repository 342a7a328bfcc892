"""Fixtures for the official conformance suite. fixtures.json runs them as `fixtures.py NAME`.

Arguments and input responses are read from stdin. Progress, log messages and input requests are
written to stderr. Both use JSON lines.
"""

import json
import sys
import time

# One red pixel; a tenth of a second of silence.
PNG = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAIAAACQd1PeAAAADElEQVR4nGP4z8AAAAMBAQDJ/pLvAAAAAElFTkSuQmCC"
WAV = "UklGRiYAAABXQVZFZm10IBAAAAABAAEAQB8AAEAfAAABAAgAZGF0YQIAAACAgA=="
STEP_S = 0.05  # required by the suite


def emit(**line):
    print(json.dumps(line), file=sys.stderr, flush=True)


def ask(method, params):
    """Send an input request. Return the response, or None if the client cannot provide one."""
    emit(ask=method, params=params)
    return json.loads(sys.stdin.readline())


def request_inputs(**requests):
    """Send several input requests and return the responses under the same keys."""
    emit(ask=requests)
    return json.loads(sys.stdin.readline())


def form(message, **properties):
    return {
        "method": "elicitation/create",
        "params": {
            "message": message,
            "requestedSchema": {
                "type": "object",
                "properties": properties,
                "required": list(properties),
            },
        },
    }


def sample(prompt, tokens):
    return {
        "method": "sampling/createMessage",
        "params": {"messages": [{"role": "user", "content": text(prompt)}], "maxTokens": tokens},
    }


ROOTS = {"method": "roots/list", "params": {}}


def text(value):
    return {"type": "text", "text": value}


def image():
    return {"type": "image", "data": PNG, "mimeType": "image/png"}


def resource(uri, mime, value):
    return {"type": "resource", "resource": {"uri": uri, "mimeType": mime, "text": value}}


def content(*items):
    return {"content": list(items)}


def messages(*items):
    return {"messages": [{"role": "user", "content": item} for item in items]}


def failed(why):
    return {"content": [text(why)], "isError": True}


def logging(_):
    for number, message in enumerate(
        ("Tool execution started", "Tool processing data", "Tool execution completed")
    ):
        time.sleep(STEP_S if number else 0)
        emit(log=message, level="info")
    return content(text("Logged three messages."))


def progress(_):
    for done in (0, 50, 100):
        time.sleep(STEP_S if done else 0)
        emit(progress=done, total=100)
    return content(text("Done."))


def sampling(arguments):
    answer = ask(
        "sampling/createMessage",
        {"messages": [{"role": "user", "content": text(arguments["prompt"])}], "maxTokens": 100},
    )
    if answer is None:
        return failed("The client cannot sample.")
    return content(text("LLM response: " + answer["content"]["text"]))


def elicit(begin, message, schema):
    answer = ask("elicitation/create", {"message": message, "requestedSchema": schema})
    if answer is None:
        return failed("The client cannot ask its user.")
    return content(
        text(f"{begin}: action={answer['action']}, content={json.dumps(answer.get('content', {}))}")
    )


def elicitation(arguments):
    return elicit(
        "User response",
        arguments["message"],
        {
            "type": "object",
            "required": ["username", "email"],
            "properties": {
                "username": {"type": "string", "description": "User's response"},
                "email": {"type": "string", "description": "User's email address"},
            },
        },
    )


def defaults(_):
    return elicit(
        "Elicitation completed",
        "Say who you are.",
        {
            "type": "object",
            "required": [],
            "properties": {
                "name": {"type": "string", "default": "John Doe"},
                "age": {"type": "integer", "default": 30},
                "score": {"type": "number", "default": 95.5},
                "status": {
                    "type": "string",
                    "enum": ["active", "inactive", "pending"],
                    "default": "active",
                },
                "verified": {"type": "boolean", "default": True},
            },
        },
    )


def enums(_):
    options = ["option1", "option2", "option3"]
    titled = [
        {"const": f"value{i}", "title": f"{word} Option"}
        for i, word in enumerate(("First", "Second", "Third"), 1)
    ]
    return elicit(
        "Elicitation completed",
        "Choose.",
        {
            "type": "object",
            "required": [],
            "properties": {
                "untitledSingle": {"type": "string", "enum": options},
                "titledSingle": {"type": "string", "oneOf": titled},
                "legacyEnum": {
                    "type": "string",
                    "enum": ["opt1", "opt2", "opt3"],
                    "enumNames": ["Option One", "Option Two", "Option Three"],
                },
                "untitledMulti": {"type": "array", "items": {"type": "string", "enum": options}},
                "titledMulti": {"type": "array", "items": {"anyOf": titled}},
            },
        },
    )


def template(arguments):
    number = arguments["uri"].split("/")[-2]
    return {
        "contents": [
            {
                "uri": arguments["uri"],
                "mimeType": "application/json",
                "text": json.dumps(
                    {"id": number, "templateTest": True, "data": f"Data for ID: {number}"}
                ),
            }
        ]
    }


def name(_):
    answers = request_inputs(user_name=form("What is your name?", name={"type": "string"}))
    return content(text(f"Hello, {(answers['user_name'] or {}).get('content', {}).get('name')}!"))


def capital(_):
    answers = request_inputs(capital_question=sample("What is the capital of France?", 100))
    return content(text(json.dumps(answers["capital_question"])))


def roots(_):
    return content(text(json.dumps(request_inputs(client_roots=ROOTS)["client_roots"])))


def confirm(_):
    answers = request_inputs(confirm=form("Please confirm", ok={"type": "boolean"}))
    return content(text(f"state-ok: {json.dumps(answers['confirm'])}"))


def several(_):
    return content(
        text(
            json.dumps(
                request_inputs(
                    user_name=form("What is your name?", name={"type": "string"}),
                    greeting=sample("Generate a greeting", 50),
                    client_roots=ROOTS,
                )
            )
        )
    )


def rounds(_):
    first = request_inputs(step1=form("Step 1: What is your name?", name={"type": "string"}))
    second = request_inputs(
        step2=form("Step 2: What is your favorite color?", color={"type": "string"})
    )
    return content(text(json.dumps([first, second])))


def prompt(_):
    answers = request_inputs(
        user_context=form("What context should the prompt use?", context={"type": "string"})
    )
    return messages(text(f"Context: {json.dumps(answers['user_context'])}"))


def changed(what):
    emit(changed=what)
    return content(text("Told."))


def slow(arguments):
    time.sleep(arguments["seconds"])
    return content(text(f"Took {arguments['seconds']} s: {arguments.get('label')}"))


def delete(arguments):
    answers = request_inputs(
        confirm=form(f"Delete {arguments['filename']}?", ok={"type": "boolean"})
    )
    return content(text(json.dumps(answers)))


def two(_):
    return content(
        text(
            json.dumps(
                request_inputs(
                    one=form("One?", a={"type": "string"}), two=form("Two?", b={"type": "string"})
                )
            )
        )
    )


def name_then_task(_):
    answers = request_inputs(user_name=form("What is your name?", name={"type": "string"}))
    emit(later=True)
    time.sleep(1)
    return content(text(json.dumps(answers)))


def fail(_):
    time.sleep(1)
    return failed("This job failed.")


HANDLERS = {
    "greet": lambda a: content(text(f"Hello, {a['name']}!")),
    "slow": slow,
    "delete": delete,
    "two": two,
    "name-then-task": name_then_task,
    "fail": fail,
    "protocol-error": lambda _: {"error": {"code": -32603, "message": "It cannot be done."}},
    "name": name,
    "capital": capital,
    "roots": roots,
    "confirm": confirm,
    "several": several,
    "rounds": rounds,
    "prompt": prompt,
    "tools-changed": lambda _: changed("tools"),
    "prompts-changed": lambda _: changed("prompts"),
    "image": lambda _: content(image()),
    "audio": lambda _: content({"type": "audio", "data": WAV, "mimeType": "audio/wav"}),
    "embedded": lambda _: content(
        resource("test://embedded-resource", "text/plain", "This is an embedded resource content.")
    ),
    "mixed": lambda _: content(
        text("Multiple content types test:"),
        image(),
        resource(
            "test://mixed-content-resource",
            "application/json",
            json.dumps({"test": "data", "value": 123}),
        ),
    ),
    "error": lambda _: failed("This tool intentionally returns an error for testing"),
    "logging": logging,
    "progress": progress,
    "sampling": sampling,
    "elicitation": elicitation,
    "defaults": defaults,
    "enums": enums,
    "template": template,
    "binary": lambda a: {"contents": [{"uri": a["uri"], "mimeType": "image/png", "blob": PNG}]},
    "prompt-resource": lambda a: messages(
        resource(a["resourceUri"], "text/plain", "Embedded resource content for testing."),
        text("Please process the embedded resource above."),
    ),
    "prompt-image": lambda _: messages(image(), text("Please analyze the image above.")),
    "schema": lambda a: content(text(json.dumps(a))),
}

print(json.dumps(HANDLERS[sys.argv[1]](json.loads(sys.stdin.readline()))))
