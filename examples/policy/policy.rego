# An OPA policy for erlmcp's policy hook; see doc/guides/policy-hook.md.
package system

# Servers paste values into URLs and paths, so each pattern describes the whole value, and no
# segment can be "..".
sandbox := `^sandbox-[a-z0-9-]+$`

segments := `^\w[\w.-]*(/\w[\w.-]*)*$`

any_text := ``

# The tools of each upstream that anyone may call, and their arguments. Servers ignore arguments
# that they do not know, so a "repo" proves nothing about a call of any other tool.
tools := {
	"git": {
		"log": {"repo": sandbox},
		"push": {"repo": sandbox, "branch": segments},
	},
	"github": {
		"get_file_contents": {"owner": `^acme$`, "repo": sandbox, "branch": segments, "path": segments},
		"create_or_update_file": {
			"owner": `^acme$`, "repo": sandbox, "branch": segments, "path": segments,
			"content": any_text, "message": any_text,
		},
	},
	"files": {"read_text_file": {"path": `^/srv/docs(/\w[\w.-]*)+$`}},
}

# Any other argument is required, because the server's default could be anything.
optional := {"branch"}

reasons := {
	"git": "use log or push, with a sandbox-* repo and a plain branch",
	"github": "get or update one file of acme/sandbox-*, with a plain path and branch",
	"files": "use read_text_file, with only a plain path below /srv/docs",
}

default reason := "this upstream is for admins"

reason := reasons[input.resource.properties.upstream]

main := {"decision": false, "context": {"reason": reason}} if {
	not may_call
} else := {"decision": false, "context": {"reason": "the result is marked confidential"}} if {
	is_marked_confidential
} else := {"decision": true}

may_call if "admins" in input.subject.properties.groups

may_call if {
	input.resource.type == "tool"
	patterns := tools[input.resource.properties.upstream][input.resource.id]
	arguments := input.resource.properties.arguments
	required := object.keys(patterns) - optional
	count(required - object.keys(arguments)) == 0
	every name, value in arguments {
		regex.match(patterns[name], value)
	}
}

# This catches only accidents. A caller may be able to get the text in parts, or encoded.
is_marked_confidential if {
	some outcome in ["result", "error"]
	contains(json.marshal(input.resource.properties[outcome]), "CONFIDENTIAL")
}
