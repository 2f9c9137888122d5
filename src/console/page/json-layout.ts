/** JSON is not indented deeper than this, so that nesting cannot multiply its size. */
const INDENT_MAX = 16;
const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[[\]{},:]|\s+/gs;

/** Changes only white space. Parsing would round large numbers, and drop repeated fields. */
export function indented(json: string): string {
  let depth = 0;
  const line = (change: number): string => {
    depth += change;
    return `\n${'  '.repeat(Math.min(depth, INDENT_MAX))}`;
  };
  return json.replace(JSON_TOKEN, (token) => {
    if (token === '{' || token === '[') return token + line(1);
    if (token === '}' || token === ']') return line(-1) + token;
    return token === ',' ? token + line(0) : token === ':' ? ': ' : bare(token);
  });
}

function bare(token: string): string {
  return token.startsWith('"') ? token : token.replace(/\s+/, '');
}
