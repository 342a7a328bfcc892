# An OPA policy for erlmcp's policy hook; see doc/guides/policy-hook.md.
package system

# The tools that anyone may call, and their arguments. Servers ignore arguments that they do not
# know, so a "repo" proves nothing about a call of any other tool.
tools := {"log": {"repo"}, "push": {"repo", "branch"}}

# Servers paste values into URLs and paths, so each pattern describes the whole value, and no
# segment can be "..".
patterns := {
	"repo": `^sandbox-[a-z0-9-]+$`,
	"branch": `^\w[\w.-]*(/\w[\w.-]*)*$`,
}

main := {"decision": false, "context": {"reason": "use log or push, with a sandbox-* repo and a plain branch"}} if {
	not may_call
} else := {"decision": false, "context": {"reason": "the result is marked confidential"}} if {
	is_marked_confidential
} else := {"decision": true}

may_call if "admins" in input.subject.properties.groups

may_call if {
	input.resource.type == "tool"
	input.resource.properties.upstream == "git"
	arguments := input.resource.properties.arguments
	"repo" in object.keys(arguments)
	every name, value in arguments {
		name in tools[input.resource.id]
		regex.match(patterns[name], value)
	}
}

# This catches only accidents. A caller may be able to get the text in parts, or encoded.
is_marked_confidential if {
	some outcome in ["result", "error"]
	contains(json.marshal(input.resource.properties[outcome]), "CONFIDENTIAL")
}
