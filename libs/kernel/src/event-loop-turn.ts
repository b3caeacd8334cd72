/**
 * Runs tasks after the callbacks (of sockets, files, timers) of one pass of Node's event loop:
 *
 *     callbacks ──► deferred tasks ──► promise reactions ──► endings
 *                   in one setImmediate                      buffered output is flushed
 *
 * All deferred tasks run together. Their output, and that of the promise reactions after them, is flushed in the same pass. So answering a
 * message costs one pass, not three.
 */
class EventLoopTurn {
  private tasks: (() => void)[] = [];
  private endings: (() => void)[] = [];
  private scheduled = false;
  /** True between the tasks and the endings of one pass. */
  private ending = false;

  /** Runs the task after the callbacks of this pass; when called by a deferred task or later, after those of the next. */
  defer(task: () => void): void {
    this.tasks.push(task);
    this.schedule();
  }

  /** Runs the task at the end of this pass, after all tasks and promise reactions. An ending added by an ending runs a pass later. */
  atEnd(task: () => void): void {
    this.endings.push(task);
    if (!this.ending) this.schedule();
  }

  private schedule(): void {
    if (this.scheduled) return;
    this.scheduled = true;
    setImmediate(this.run);
  }

  private readonly run = (): void => {
    this.scheduled = false;
    const { tasks } = this;
    if (tasks.length === 0) {
      this.runEndings();
      return;
    }
    this.tasks = [];
    this.ending = true;
    queueMicrotask(this.afterReactions);
    let done = 0;
    try {
      while (done < tasks.length) tasks[done++]();
    } finally {
      // If a task throws, the remaining tasks run in the next pass.
      if (done < tasks.length) {
        this.tasks = [...tasks.slice(done), ...this.tasks];
        this.schedule();
      }
    }
  };

  /** A `nextTick` callback that a microtask queues runs after all promise reactions. */
  private readonly afterReactions = (): void => {
    process.nextTick(this.runEndings);
  };

  private readonly runEndings = (): void => {
    this.ending = false;
    const { endings } = this;
    if (endings.length === 0) return;
    this.endings = [];
    let done = 0;
    try {
      while (done < endings.length) endings[done++]();
    } finally {
      if (done < endings.length) {
        this.endings = [...endings.slice(done), ...this.endings];
        this.schedule();
      }
    }
  };
}

export const eventLoopTurn = new EventLoopTurn();
