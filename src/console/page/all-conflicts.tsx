import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { formatCount, plural } from '../../base/printable.js';
import type { Resolved, SkipReason } from '../calls.js';
import { Button, Refusal } from './controls.jsx';
import { Dialog } from './dialog.jsx';
import { spelled, visible } from './format.js';
import { FIRST_PAGE } from './paging.jsx';
import { setParams } from './route.js';
import { call, usePolled } from './server.js';

const ACTIONS = {
  Restore: {
    name: 'restoreAll',
    done: 'Restored',
    effect:
      'The overwritten writes of each key are written again in their order, beginning at its last lost put or delete, and their conflicts are dismissed. A put or delete replaces the value that won, and the time to live of a put begins again. Other operations, such as increments, are applied to the value. A key is left alone if it was written again since, or if it would gain or lose a time to live.',
  },
  Dismiss: {
    name: 'dismissAll',
    done: 'Dismissed',
    effect: 'The keys keep their values. The lost writes leave this list at every replica. This cannot be undone.',
  },
} as const;

const SKIPPED: Readonly<Record<SkipReason, string>> = {
  changed: 'the key was written again since',
  newer: 'the key has a conflict that arrived after the question',
  superseded: 'a later lost put or delete of the key was restored instead',
  ttl: 'the key would gain or lose a time to live',
  inapplicable: 'the write, or an earlier lost write of the key, does not apply to the value',
  late: 'the write is already in effect',
};

type Verb = keyof typeof ACTIONS;

interface Question {
  readonly verb: Verb;
  readonly count: number;
  readonly cursor: string;
}

/** The number of conflicts under a prefix, and the actions on all of them. */
export function AllConflicts({ at, prefix }: { readonly at: string; readonly prefix: string }): VNode {
  const { count = 0, cursor = '', refusal } = usePolled('conflictCount', { at, prefix }).reply ?? {};
  // The dialog keeps the cursor that it was opened with, so that the action spares the conflicts that arrive later.
  const [asked, setAsked] = useState<Question | null>(null);
  const [outcome, setOutcome] = useState<(Resolved & { readonly summary: string }) | null>(null);
  const resolve = async ({ verb, count, cursor }: Question): Promise<void> => {
    const resolved = await call(ACTIONS[verb].name, { at, prefix, cursor });
    setOutcome({
      ...resolved,
      summary: `${ACTIONS[verb].done} ${formatCount(resolved.count)} of ${plural(count, 'conflict')}.`,
    });
    setParams(FIRST_PAGE);
  };
  return (
    <>
      {count > 0 && (
        <div class="row">
          <h2 class="grow count">{plural(count, 'conflict')}</h2>
          {(['Restore', 'Dismiss'] as const).map((verb) => (
            <Button key={verb} refusal={refusal} onClick={() => setAsked({ verb, count, cursor })}>
              {verb} all {formatCount(count)}
            </Button>
          ))}
        </div>
      )}
      {count > 0 && <Refusal reason={refusal} />}
      {outcome && (
        <div class={Object.keys(outcome.skipped).length === 0 ? 'note good' : 'note warn'} role="status">
          <p>{outcome.summary}</p>
          {Object.entries(outcome.skipped).map(([reason, number]) => (
            <p key={reason}>
              Skipped {formatCount(number)}: {SKIPPED[reason as SkipReason]}.
            </p>
          ))}
        </div>
      )}
      {asked && (
        <Dialog
          title={`${asked.verb} ${plural(asked.count, 'lost write')}?`}
          verb={asked.verb}
          action={() => resolve(asked)}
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
            , including those on other pages. Conflicts that arrive from now on stay listed.
          </p>
          <p>{ACTIONS[asked.verb].effect}</p>
        </Dialog>
      )}
    </>
  );
}
