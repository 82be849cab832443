// Prints TypeScript declarations for the schemas in an OpenAPI document, so that tsc checks the console against the
// admin API. Usage: node api-types.js docs/openapi.json

import { readFileSync } from "node:fs";

/**
 * @typedef {object} Schema
 * @property {string} [type]
 * @property {boolean} [deprecated]
 * @property {string} [$ref]
 * @property {Schema[]} [allOf]
 * @property {Schema} [items]
 * @property {Record<string, Schema>} [properties]
 * @property {Schema} [additionalProperties]
 */

/**
 * @param {Schema} schema
 * @returns {string}
 */
function typeOf({ type, $ref, allOf, items, properties, additionalProperties }) {
  if ($ref) return $ref.slice($ref.lastIndexOf("/") + 1);
  if (allOf) return typeOf(allOf[0]);
  if (items) return `${typeOf(items)}[]`;
  if (properties) {
    // The old names are left out, so that the console cannot use them.
    const current = Object.entries(properties).filter(([, s]) => !s.deprecated);
    return `{ ${current.map(([key, s]) => `"${key}": ${typeOf(s)};`).join(" ")} }`;
  }
  if (additionalProperties) return `Record<string, ${typeOf(additionalProperties)}>`;
  return type === "integer" ? "number" : type ?? "unknown";
}

/** @type {Record<string, Schema>} */
const schemas = JSON.parse(readFileSync(process.argv[2], "utf8")).components.schemas;
const types = Object.entries(schemas).map(([name, schema]) => `  type ${name} = ${typeOf(schema)};\n`);
process.stdout.write(`declare namespace API {\n${types.join("")}}\n`);
