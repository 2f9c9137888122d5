import type { StampOrder, Write } from './write.js';

interface Head<Op> {
  write: Write<Op>;
  readonly rest: Iterator<Write<Op>>;
}

/** A k-way merge of sorted runs. Writes with the same stamp belong to one run and stay adjacent. */
export class RunMerge<Op> {
  readonly #heap: Head<Op>[] = [];
  readonly #order: StampOrder;

  constructor(order: StampOrder) {
    this.#order = order;
  }

  add(run: Iterator<Write<Op>>): void {
    const first = run.next();
    if (first.done === true) return;
    this.#heap.push({ write: first.value, rest: run });
    this.#siftUp(this.#heap.length - 1);
  }

  peek(): Write<Op> | undefined {
    return this.#heap[0]?.write;
  }

  advance(): void {
    const top = this.#heap[0];
    if (top === undefined) return;
    const next = top.rest.next();
    if (next.done !== true) {
      top.write = next.value;
    } else {
      const last = this.#heap.pop() as Head<Op>;
      if (this.#heap.length === 0) return;
      this.#heap[0] = last;
    }
    this.#siftDown();
  }

  #siftUp(from: number): void {
    const heap = this.#heap;
    let child = from;
    while (child > 0) {
      const parent = (child - 1) >>> 1;
      if (!this.#swapIfBefore(heap, child, parent)) return;
      child = parent;
    }
  }

  #siftDown(): void {
    const heap = this.#heap;
    let parent = 0;
    for (;;) {
      const left = 2 * parent + 1;
      if (left >= heap.length) return;
      const right = left + 1;
      const least = right < heap.length && this.#before(heap, right, left) ? right : left;
      if (!this.#swapIfBefore(heap, least, parent)) return;
      parent = least;
    }
  }

  #before(heap: Head<Op>[], a: number, b: number): boolean {
    return this.#order((heap[a] as Head<Op>).write, (heap[b] as Head<Op>).write) < 0;
  }

  #swapIfBefore(heap: Head<Op>[], child: number, parent: number): boolean {
    if (!this.#before(heap, child, parent)) return false;
    const moved = heap[child] as Head<Op>;
    heap[child] = heap[parent] as Head<Op>;
    heap[parent] = moved;
    return true;
  }
}
