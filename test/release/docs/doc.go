// Package docs checks the project's Markdown without starting a node: links, the index, and that the code snippets
// compile. Package guides runs the commands and examples.
package docs
