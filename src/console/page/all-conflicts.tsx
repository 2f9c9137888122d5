import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { formatCount } from '../../base/printable.js';
import { Button, Refusal } from './controls.jsx';
import { Dialog } from './dialog.jsx';
import { plural, spelled, visible } from './format.js';
import { FIRST_PAGE } from './paging.jsx';
import { setParams } from './route.js';
import { call, usePolled } from './server.js';

const ACTIONS = {
  Restore: {
    name: 'restoreAll',
    done: 'Restored',
    effect:
      'The last overwritten write of each key replaces the value that won, and its conflict is dismissed. Keys that were written again since, and other conflicts, are left as they are.',
  },
  Dismiss: {
    name: 'dismissAll',
    done: 'Dismissed',
    effect: 'The keys keep their values. The lost writes leave this list at every replica. This cannot be undone.',
  },
} as const;

type Verb = keyof typeof ACTIONS;

/** The number of conflicts under a prefix, and the actions on all of them. */
export function AllConflicts({ at, prefix }: { readonly at: string; readonly prefix: string }): VNode {
  const { count = 0, refusal } = usePolled('conflictCount', { at, prefix }).reply ?? {};
  // The dialog keeps the number that it was opened with, so that the action fails if more arrive.
  const [asked, setAsked] = useState<{ readonly verb: Verb; readonly count: number } | null>(null);
  const [outcome, setOutcome] = useState('');
  const resolve = async (verb: Verb, count: number): Promise<void> => {
    const resolved = await call(ACTIONS[verb].name, { at, prefix, count }).catch(async (failure) => {
      setAsked({ verb, count: (await call('conflictCount', { at, prefix })).count });
      throw failure;
    });
    setOutcome(`${ACTIONS[verb].done} ${formatCount(resolved)} of ${plural(count, 'conflict')}.`);
    setParams(FIRST_PAGE);
  };
  return (
    <>
      {count > 0 && (
        <div class="row">
          <h2 class="grow count">{plural(count, 'conflict')}</h2>
          {(['Restore', 'Dismiss'] as const).map((verb) => (
            <Button key={verb} refusal={refusal} onClick={() => setAsked({ verb, count })}>
              {verb} all {formatCount(count)}
            </Button>
          ))}
        </div>
      )}
      {count > 0 && <Refusal reason={refusal} />}
      {outcome !== '' && (
        <p class="note good" role="status">
          {outcome}
        </p>
      )}
      {asked && (
        <Dialog
          title={`${asked.verb} ${plural(asked.count, 'lost write')}?`}
          verb={asked.verb}
          action={() => resolve(asked.verb, asked.count)}
          onClose={() => setAsked(null)}
        >
          <p>
            This covers all conflicts at replica {visible(at)}
            {prefix !== '' && (
              <>
                {' '}
                whose key starts with <span class="name">{spelled(prefix)}</span>
              </>
            )}
            , including those on other pages.
          </p>
          <p>{ACTIONS[asked.verb].effect}</p>
        </Dialog>
      )}
    </>
  );
}
