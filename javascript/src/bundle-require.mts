// This package and ws are CommonJS. In an ES module that esbuild has bundled, they can load the modules of Node.js only
// through a global require. So the process has one while they load, during which no code of the program runs.
import Module from "node:module";

const isLent = !("require" in globalThis);
// Any path will do for built-in modules, and a CommonJS bundle has no import.meta.
if (isLent) Object.assign(globalThis, { require: Module.createRequire(process.execPath) });

export function takeBack(): void {
  if (isLent) Reflect.deleteProperty(globalThis, "require");
}
