import type { Offset, TidelineError } from '#kernel';

/** Notifies listeners when more of a group can be read, when its leader changes and when it closes. */
export class GroupListeners {
  private readonly commitListeners = new Set<(readableOffset: Offset) => void>();
  private readonly closeListeners = new Set<(why: TidelineError) => void>();
  private readonly roleListeners = new Set<() => void>();
  private roleChanged = false;
  /** The readable offset that the listeners received last. */
  protected announced: Offset = 0 as Offset;

  /** Calls the listener with the readable offset whenever it has risen, at most once a turn. Returns a function that unsubscribes. */
  onCommit(listener: (readableOffset: Offset) => void): () => void {
    this.commitListeners.add(listener);
    return () => this.commitListeners.delete(listener);
  }

  /** Calls the listener once when the group closes, because its copy is removed or its node stops. Returns a function that unsubscribes. */
  onClose(listener: (why: TidelineError) => void): () => void {
    this.closeListeners.add(listener);
    return () => this.closeListeners.delete(listener);
  }

  /** Calls the listener at the end of a turn in which role, term or leader changed. Returns a function that unsubscribes. */
  onRoleChange(listener: () => void): () => void {
    this.roleListeners.add(listener);
    return () => this.roleListeners.delete(listener);
  }

  protected markRoleChanged(): void {
    this.roleChanged = true;
  }

  protected notifyListeners(readableOffset: Offset): void {
    if (readableOffset > this.announced) {
      this.announced = readableOffset;
      for (const listener of this.commitListeners) listener(readableOffset);
    }
    if (!this.roleChanged) return;
    this.roleChanged = false;
    for (const listener of this.roleListeners) listener();
  }

  protected notifyClosed(why: TidelineError): void {
    this.commitListeners.clear();
    this.roleListeners.clear();
    for (const listener of this.closeListeners) listener(why);
    this.closeListeners.clear();
  }
}
