import type { VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { Problem } from './controls.jsx';
import type { Editor } from './editor.js';

const NOT_LOADED = {
  code: 'ERR_CONN',
  message: 'the editor could not be loaded',
  advice: 'Check that the console is running, and reload the page.',
};

/** A field for text or JSON. It loads the editor when it first appears. */
export function CodeField(props: {
  readonly label: string;
  readonly text: string;
  readonly isJson: boolean;
  readonly takesFocus: boolean;
  readonly onInput: (text: string) => void;
}): VNode {
  const host = useRef<HTMLDivElement>(null);
  const latest = useRef(props);
  latest.current = props;
  const [editor, setEditor] = useState<Editor | 'failed' | null>(null);
  useLayoutEffect(() => {
    let created: Editor | undefined;
    import('./editor.js').then(
      ({ createEditor }) => {
        if (!host.current?.isConnected) return;
        const { label, text, takesFocus } = latest.current;
        created = createEditor(host.current, label, text, (typed) => latest.current.onInput(typed));
        if (takesFocus) created.focus();
        setEditor(created);
      },
      () => setEditor('failed'),
    );
    return () => created?.destroy();
  }, []);
  useLayoutEffect(() => {
    if (editor !== 'failed') editor?.update(props.text, props.isJson);
  }, [editor, props.text, props.isJson]);
  return (
    <div class="field">
      {props.label}
      {editor === 'failed' ? <Problem failure={NOT_LOADED} /> : <div ref={host} class="editor" />}
    </div>
  );
}
