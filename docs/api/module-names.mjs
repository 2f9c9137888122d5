/** A TypeDoc plugin that names each module as programs import it, such as `barista/client`, instead of by its file. */
import { readFileSync } from 'node:fs';
import { Converter } from 'typedoc';

const { name, exports } = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8'));

export function load({ converter }) {
  converter.on(Converter.EVENT_RESOLVE_BEGIN, ({ project }) => {
    for (const module of project.children) {
      const path = Object.keys(exports).find((path) => exports[path].types === `./dist/src/${module.name}.d.ts`);
      module.name = name + path.slice(1);
    }
  });
}
