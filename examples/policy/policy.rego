# An OPA policy for erlmcp's policy hook; see doc/guides/policy-hook.md.
package system

main := {"decision": false, "context": {"reason": "only sandbox-* repositories are allowed"}} if {
	not may_call
} else := {"decision": false, "context": {"reason": "the result is marked confidential"}} if {
	some outcome in ["result", "error"]
	contains(json.marshal(input.resource.properties[outcome]), "CONFIDENTIAL")
} else := {"decision": true}

may_call if "admins" in input.subject.properties.groups

may_call if {
	input.resource.type == "tool"
	startswith(input.resource.properties.arguments.repo, "sandbox-")
}
