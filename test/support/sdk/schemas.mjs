// Prints random schemas and values with Ajv's validation result as JSON lines. Usage: schemas.mjs COUNT SEED
import Ajv from "ajv/dist/2020.js";

let state = BigInt(process.argv[3] ?? 1);
function random(n) {
  state = (state * 6364136223846793005n + 1442695040888963407n) & 0xffffffffffffffffn;
  return Number((state >> 33n) % BigInt(n));
}
const pick = (list) => list[random(list.length)];
const names = ["a", "b", "c", "ab"];

function value(depth) {
  const kinds = depth > 0 ? 9 : 7;
  switch (random(kinds)) {
    case 0: return random(7) - 3;
    case 1: return (random(13) - 6) / 2;
    case 2: return pick(["", "a", "ab", "abc", "\u00e4\u00f6", "\u{1f600}", "1"]);
    case 3: return pick([true, false]);
    case 4: return null;
    case 5: return random(4);
    case 6: return pick(["a", "b"]);
    case 7: return Array.from({ length: random(4) }, () => value(depth - 1));
    default: return Object.fromEntries(names.slice(0, random(5)).map((name) => [name, value(depth - 1)]));
  }
}

function schema(depth) {
  if (depth === 0) return pick([true, {}, { type: "integer" }, { type: ["string", "null"] }, { const: 1 }]);
  const inner = () => schema(depth - 1);
  const some = () => Array.from({ length: 1 + random(3) }, inner);
  const map = () => Object.fromEntries(names.slice(0, 1 + random(3)).map((name) => [name, inner()]));
  const rules = {
    type: () => pick(["object", "array", "string", "number", "integer", "boolean", "null", ["array", "object"]]),
    enum: () => [value(1), value(1), value(0)], const: () => value(1), minimum: () => random(5) - 2,
    maximum: () => random(5) - 1, exclusiveMinimum: () => random(5) - 2, exclusiveMaximum: () => random(5) - 1,
    multipleOf: () => pick([1, 2, 0.5]), minLength: () => random(3), maxLength: () => random(3),
    pattern: () => pick(["^a", "b$", "^.$", "[0-9]", "^\\p{L}+$"]), minItems: () => random(3),
    maxItems: () => random(3), uniqueItems: () => pick([true, false]), items: inner, prefixItems: some,
    contains: inner, minProperties: () => random(3), maxProperties: () => random(3),
    required: () => names.slice(0, 1 + random(2)), properties: map, additionalProperties: inner,
    patternProperties: () => ({ [pick(["^a", "b$"])]: inner() }), propertyNames: () => ({ maxLength: 1 }),
    dependentRequired: () => ({ a: ["b"] }), dependentSchemas: () => ({ b: inner() }), allOf: some,
    anyOf: some, oneOf: some, not: inner, if: inner, then: inner, else: inner,
  };
  const generated = {};
  for (let i = 1 + random(4); i > 0; i--) { const rule = pick(Object.keys(rules)); generated[rule] = rules[rule](); }
  return generated;
}

const ajv = new Ajv({ strict: false, unicodeRegExp: true, validateFormats: false });
for (let left = Number(process.argv[2] ?? 100); left > 0; left--) {
  const generated = schema(3);
  const check = ajv.compile(generated);
  for (let i = 0; i < 5; i++) {
    const checked = value(3);
    console.log(JSON.stringify({ schema: generated, value: checked, valid: check(checked) }));
  }
}
