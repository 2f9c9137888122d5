import { createHash } from 'node:crypto';
import { DIAGRAM_STYLE } from '../../master/picture/svg.js';
import { STATE_PANE, VIEWER_SCRIPT, VIEWER_STYLE } from '../../master/picture/viewer.js';
import { GUARANTEES } from '../kv/core/sessions/session.js';
import { escaped } from '../lab/html.js';

/** The results of the build. */
interface Parts {
  readonly code: string;
  readonly style: string;
  readonly licenses: string;
  readonly version: string;
}

/** Returns the playground as one file. Its policy allows no request, and no script but its own. */
export function documentOf({ code, style, licenses, version }: Parts): string {
  // The bundler escapes `</script`. After `<!--`, a browser could also miss the real end of the element.
  const script = VIEWER_SCRIPT + code.replaceAll('<!--', '\\x3c!--');
  const hash = createHash('sha256').update(script).digest('base64');
  const policy = `default-src 'none'; style-src 'unsafe-inline'; script-src 'sha256-${hash}'; worker-src blob:; img-src data:; base-uri 'none'`;
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="${policy}">
<title>Barista playground</title>
<link rel="icon" href="data:,">
<style>${DIAGRAM_STYLE}${VIEWER_STYLE}${style}</style>
<header>
<h1>Barista playground<small>${escaped(version)}</small></h1>
<label>Lesson <select id="lessons"><option disabled selected>Your script</option></select></label>
<button id="next-lesson" type="button">Next lesson</button>
<button id="new" type="button">New</button>
<button id="discard" type="button" hidden>Delete draft</button>
<span id="shared" role="status"></span>
<button id="help" type="button">Commands</button>
<button id="download-script" type="button">Download script</button>
<button id="download-picture" type="button">Download picture</button>
<button id="share" type="button">Copy link</button>
</header>
<section id="lesson" aria-label="Lesson" tabindex="0" hidden>
<details open><summary id="lesson-title"></summary>
<div id="lesson-text"></div>
<details id="background"><summary>Background</summary><div id="introduction"></div></details>
</details>
</section>
<section id="script" aria-label="Script and result">
<div id="editor"></div>
<p id="usage" tabindex="0"></p>
<div id="controls">
<fieldset id="guarantees"><legend>Session guarantees</legend>
${GUARANTEES.map((name) => `<label><input type="checkbox" value="${name}">${name}</label>`).join('\n')}
</fieldset>
<button id="explore" type="button" title="Run the script under many schedules of background sync">Explore</button>
<button id="stop" type="button">Stop</button>
</div>
<div id="report" tabindex="0">
<p id="summary" role="status"><noscript>The playground needs JavaScript.</noscript></p>
<pre id="added"></pre>
<div id="problems"></div>
<button id="replay" type="button" hidden>Write the schedule into the script</button>
<pre id="notes"></pre>
<details open><summary>Output</summary><pre id="output"></pre></details>
</div>
</section>
<main id="diagram" tabindex="0" aria-label="Space-time diagram"></main>
${STATE_PANE}
<dialog id="commands" aria-label="Commands">
<form method="dialog"><button>Close</button></form>
<dl id="command-list" tabindex="0"></dl>
</dialog>
<script>${script}</script>
<template id="licenses">${escaped(licenses)}</template>
</html>
`;
}
