import type { VNode } from 'preact';
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { Button, type Parent, Problem } from './controls.jsx';
import { setUnsavedEdit } from './route.js';
import { useAction } from './server.js';

interface DialogProps extends Parent {
  readonly title: string;
  readonly verb: string;
  readonly kind?: 'primary' | 'danger';
  readonly refusal?: string | null | undefined;
  /** A consequence of the action that the user must confirm. */
  readonly question?: string | null;
  /** True if closing would discard the user's input. */
  readonly isEdited?: boolean;
  readonly isWide?: boolean;
  readonly action: () => Promise<unknown>;
  readonly onClose: () => void;
}

/** Asks before an action, and stays open if the action fails. Enter in a field with `data-submits` starts the action. */
export function Dialog(props: DialogProps): VNode {
  const {
    title,
    verb,
    kind = 'danger',
    refusal,
    question,
    isEdited = false,
    isWide,
    action,
    onClose,
    children,
  } = props;
  const dialog = useRef<HTMLDialogElement>(null);
  const { isBusy, failure, run } = useAction();
  const [asking, setAsking] = useState<'discard' | 'act' | null>(null);
  const id = useId();
  useLayoutEffect(() => dialog.current?.showModal(), []);
  useLayoutEffect(() => {
    setUnsavedEdit(isEdited);
    return () => setUnsavedEdit(false);
  }, [isEdited]);
  // The safe answer gets the focus, so that a repeated Enter confirms nothing.
  useLayoutEffect(() => {
    if (asking !== null) dialog.current?.querySelector<HTMLElement>('.question button')?.focus();
  }, [asking]);
  // The `close` event comes later, when the user may have opened the next dialog. So the owner is told at once.
  const close = (): void => {
    if (!dialog.current?.isConnected) return;
    dialog.current.close();
    onClose();
  };
  const cancel = (event?: Event): void => {
    event?.preventDefault();
    // While the action runs, closing would hide its outcome, but not stop it.
    if (isBusy) return;
    if (asking !== null) setAsking(null);
    else if (isEdited) setAsking('discard');
    else close();
  };
  const act = (): void => {
    setAsking(null);
    run(() => action().then(close));
  };
  const obstacle = isBusy ? 'the action is in progress' : refusal;
  const submit = (): void => (question ? setAsking('act') : act());
  const onKeyDown = (event: KeyboardEvent): void => {
    if (event.defaultPrevented || event.isComposing) return;
    // A browser lets a page refuse only the first of two `cancel` events, so Escape must not cause one.
    if (event.key === 'Escape') cancel(event);
    if (event.key !== 'Enter' || !(event.target as Element).matches('[data-submits]')) return;
    event.preventDefault();
    if (!obstacle) submit();
  };
  const onClosed = (): void => (isEdited && dialog.current?.isConnected ? dialog.current.showModal() : close());
  const isAsking = asking === 'discard' || (asking === 'act' && !!question);
  return (
    <dialog
      ref={dialog}
      class={isWide ? 'roomy' : undefined}
      aria-labelledby={id}
      onClose={onClosed}
      onCancel={cancel}
      onKeyDown={onKeyDown}
    >
      <div class="stack">
        <h2 id={id}>{title}</h2>
        {children}
        <Problem failure={failure} />
        {isAsking && (
          <div class="question row end note warn">
            <strong class="grow" role="alert">
              {asking === 'discard' ? 'Discard your edit?' : question}
            </strong>
            <Button onClick={() => setAsking(null)}>Keep editing</Button>
            <Button kind="danger" refusal={asking === 'act' ? obstacle : null} onClick={asking === 'act' ? act : close}>
              {asking === 'act' ? `${verb} anyway` : 'Discard'}
            </Button>
          </div>
        )}
        <div class="row end">
          <Button onClick={cancel} refusal={isBusy ? obstacle : null}>
            Cancel
          </Button>
          <Button kind={kind} refusal={obstacle} onClick={submit}>
            {verb}
          </Button>
        </div>
      </div>
    </dialog>
  );
}
