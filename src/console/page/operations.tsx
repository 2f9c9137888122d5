import type { VNode } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { plural } from '../../base/printable.js';
import { isCounter } from '../value-kind.js';
import { Button, Problem, Scrolling } from './controls.jsx';
import { Dialog } from './dialog.jsx';
import { spelled } from './format.js';
import { call, useAction } from './server.js';

/* The operations on counters and sets. Unlike a put, they combine with the writes of other clients. */

const MEMBERS_MAX = 200;

interface Target {
  readonly at: string;
  readonly name: string;
  readonly refusal: string | null;
}

/** A field whose input is added with a button or with Enter. It is then cleared, so that nothing is added twice. */
function AddField(props: {
  readonly label: string;
  readonly text: string;
  readonly refusal: string | null;
  readonly onInput: (text: string) => void;
  readonly add: () => Promise<unknown>;
  readonly children?: VNode;
}): VNode {
  const action = useAction();
  const refusal = action.isBusy ? 'the write is in progress' : props.refusal;
  const add = (): void => action.run(() => props.add().then(() => props.onInput('')));
  return (
    <>
      <div class="row toolbar">
        <label class="field">
          {props.label}
          <input
            value={props.text}
            readOnly={action.isBusy}
            spellcheck={false}
            autocapitalize="off"
            onInput={({ currentTarget }) => props.onInput(currentTarget.value)}
            onKeyDown={({ key, isComposing }) => key === 'Enter' && !isComposing && refusal === null && add()}
          />
        </label>
        <Button refusal={refusal} onClick={add}>
          Add
        </Button>
        {props.children}
      </div>
      <Problem failure={action.failure} />
    </>
  );
}

export function CounterOperations({ at, name: key, refusal, onSet }: Target & { readonly onSet: () => void }): VNode {
  const [text, setText] = useState('');
  const by = text.trim().replace(/^\+(?=\d)/, '');
  return (
    <>
      <AddField
        label="Amount, such as 5 or -2"
        text={text}
        refusal={refusal ?? (isCounter(by) ? null : 'enter an integer')}
        onInput={setText}
        add={() => call('increment', { at, key, by })}
      >
        <Button refusal={refusal} onClick={onSet}>
          Set…
        </Button>
      </AddField>
      {by !== '' && by !== '-' && !isCounter(by) && <p class="note bad">The amount must be an integer.</p>}
    </>
  );
}

/** The field for a new member also filters the list. */
export function SetOperations({ at, name: key, refusal, json }: Target & { readonly json: string }): VNode {
  const members = useMemo(() => JSON.parse(json) as readonly string[], [json]);
  const [text, setText] = useState('');
  const [removed, setRemoved] = useState<string | null>(null);
  const matching = members.filter((member) => member.includes(text));
  const shown = (member: string): string => spelled(member) || '""';
  return (
    <>
      <AddField
        label="Member to find or add"
        text={text}
        refusal={refusal ?? (text === '' ? 'enter a member' : members.includes(text) ? 'it is already a member' : null)}
        onInput={setText}
        add={() => call('setMember', { at, key, member: text, isMember: true })}
      />
      {matching.length > 0 && (
        <Scrolling name="Members">
          <ul class="links members">
            {matching.slice(0, MEMBERS_MAX).map((member) => (
              <li key={member} class="row">
                <span class="name grow">{shown(member)}</span>
                <Button refusal={refusal} label={`Remove ${shown(member)}`} onClick={() => setRemoved(member)}>
                  Remove
                </Button>
              </li>
            ))}
          </ul>
        </Scrolling>
      )}
      <p class="hint">
        Set, {plural(members.length, 'member')}
        {matching.length > MEMBERS_MAX && `. The first ${MEMBERS_MAX} that match are shown`}
      </p>
      {removed !== null && (
        <Dialog
          title="Remove this member?"
          verb="Remove"
          action={() => call('setMember', { at, key, member: removed, isMember: false })}
          onClose={() => setRemoved(null)}
        >
          <p class="name">{shown(removed)}</p>
        </Dialog>
      )}
    </>
  );
}
