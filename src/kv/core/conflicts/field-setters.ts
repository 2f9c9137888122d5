import type { Field, Fields } from '../../../base/fields.js';
import type { Write } from '../model/write.js';

/** An entry in the list of the patches that set one field. */
export interface Setter<Op> {
  readonly patch: Write<Op>;
  readonly next: Setter<Op> | null;
  /** The next entry of another client. It skips a run of keystrokes. */
  readonly nextOfOther: Setter<Op> | null;
}

interface FieldNode<Op> {
  /** The patches that set this field, or one above or below it. */
  setters: Setter<Op> | null;
  /** Those of them that replace all fields below it. */
  replacers: Setter<Op> | null;
  readonly members: Map<string, FieldNode<Op>>;
}

/**
 * Indexes patches by the fields that they set, while a history is scanned from its end. So the next patch of a field is
 * found at once, however many keystrokes in other fields lie between.
 */
export class FieldSetters<Op> {
  readonly #root: FieldNode<Op> = nodeUnder(null);

  add(patch: Write<Op>, fields: Fields, node: FieldNode<Op> = this.#root): void {
    node.setters = prepend(patch, node.setters);
    if (typeof fields === 'string') {
      node.replacers = prepend(patch, node.replacers);
      node.members.clear();
      return;
    }
    for (const [name, value] of fields) {
      const member = node.members.get(name) ?? nodeUnder(node.replacers);
      node.members.set(name, member);
      this.add(patch, value, member);
    }
  }

  /** The patches that set the field. The list begins with the one that was added last. */
  of({ path }: Field): Setter<Op> | null {
    let node = this.#root;
    for (const name of path) {
      const member = node.members.get(name);
      if (member === undefined) return node.replacers;
      node = member;
    }
    return node.setters;
  }
}

function nodeUnder<Op>(replacers: Setter<Op> | null): FieldNode<Op> {
  return { setters: replacers, replacers, members: new Map() };
}

function prepend<Op>(patch: Write<Op>, next: Setter<Op> | null): Setter<Op> {
  return { patch, next, nextOfOther: next?.patch.client === patch.client ? next.nextOfOther : next };
}
