// Options for connect() that make an SDK v2 client use 2026-07-28 without negotiating, as a client
// does that connected before the server began to prefer sessions.
export const sessionless = {
  prior: { kind: "modern", discover: { supportedVersions: ["2026-07-28"], capabilities: { tools: {} } } },
};
