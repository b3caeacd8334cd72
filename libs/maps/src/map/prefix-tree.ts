interface TreeNode<Item> {
  /** The bytes between the parent and this node, in latin1. */
  label: string;
  /** The items whose prefix ends here. */
  items: Set<Item> | null;
  /** The children by the first byte of their labels. */
  children: Map<number, TreeNode<Item>> | null;
}

const NO_ITEMS: readonly never[] = [];

const textOf = (bytes: Uint8Array): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1');

/** A radix tree of items under prefixes of keys. The cost of each call follows the length of its key, and not the number of prefixes. */
export class PrefixTree<Item> {
  private readonly root: TreeNode<Item> = { label: '', items: null, children: null };

  get isEmpty(): boolean {
    return this.root.items === null && this.root.children === null;
  }

  /** Returns a function that removes the item from this prefix. */
  add(prefix: Uint8Array, item: Item): () => void {
    const text = textOf(prefix);
    let node = this.root;
    for (let at = 0; at < text.length; at += node.label.length) {
      node.children ??= new Map();
      const child = node.children.get(text.charCodeAt(at)) ?? { label: text.slice(at), items: null, children: null };
      node.children.set(text.charCodeAt(at), child);
      let shared = 1;
      while (shared < child.label.length && child.label[shared] === text[at + shared]) shared++;
      if (shared < child.label.length) {
        const rest = { ...child, label: child.label.slice(shared) };
        child.label = child.label.slice(0, shared);
        child.items = null;
        child.children = new Map([[rest.label.charCodeAt(0), rest]]);
      }
      node = child;
    }
    (node.items ??= new Set()).add(item);
    return () => this.remove(text, item);
  }

  /** Returns the items whose prefixes begin the key, those of shorter prefixes first. Later changes of the tree leave the list as it is. */
  itemsOf(key: Uint8Array, start = 0, end = key.length): readonly Item[] {
    let found: Item[] | null = null;
    for (let node: TreeNode<Item> | undefined = this.root, at = start; node !== undefined;) {
      const { label } = node;
      let shared = 0;
      while (shared < label.length && at + shared < end && key[at + shared] === label.charCodeAt(shared)) shared++;
      if (shared < label.length) break;
      at += shared;
      if (node.items !== null) for (const item of node.items) (found ??= []).push(item);
      node = at < end ? node.children?.get(key[at]) : undefined;
    }
    return found ?? NO_ITEMS;
  }

  private remove(text: string, item: Item): void {
    let parent: TreeNode<Item> | null = null;
    let node = this.root;
    for (let at = 0; at < text.length; at += node.label.length) {
      const child: TreeNode<Item> | undefined = node.children?.get(text.charCodeAt(at));
      if (child === undefined || !text.startsWith(child.label, at)) return;
      parent = node;
      node = child;
    }
    if (!node.items?.delete(item) || node.items.size > 0) return;
    node.items = null;
    if (parent === null || node.children !== null) return this.mergeWithOnlyChild(node);
    parent.children!.delete(node.label.charCodeAt(0));
    if (parent.children!.size === 0) parent.children = null;
    this.mergeWithOnlyChild(parent);
  }

  /** Keeps the tree at two nodes for each prefix at most. */
  private mergeWithOnlyChild(node: TreeNode<Item>): void {
    if (node === this.root || node.items !== null || node.children?.size !== 1) return;
    const [child] = node.children.values();
    Object.assign(node, child, { label: node.label + child.label });
  }
}
