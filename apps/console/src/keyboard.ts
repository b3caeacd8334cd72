/** The global keyboard shortcuts. Their targets are marked with `data-` attributes. */
export const KEYS: readonly (readonly [string, string])[] = [
  ['Ctrl K', 'search, or go to a page, a topic or a key'],
  ['/', 'to the filter'],
  ['j  k', 'to the next row, the one before'],
  ['Enter', 'open it'],
  ['Esc', 'close it'],
  ['Space', 'pause the log, go on'],
  ['?', 'this list'],
];

const focusRow = (by: number): void => {
  const rows = [...document.querySelectorAll<HTMLElement>('main [data-row]')];
  const at = rows.indexOf(document.activeElement as HTMLElement);
  const open = rows.findIndex((row) => row.closest('.open') !== null);
  const next = at >= 0 ? at + by : open >= 0 ? open + by : 0;
  rows[Math.max(0, Math.min(rows.length - 1, next))]?.focus();
};

const press = (selector: string): boolean => {
  const element = document.querySelector<HTMLElement>(selector);
  element?.click();
  return element !== null;
};

export const listenForKeys = (show: (what: 'palette' | 'keys') => void): void => {
  document.addEventListener('keydown', (event) => {
    const { key, target, ctrlKey, metaKey, altKey } = event;
    if ((ctrlKey || metaKey) && key.toLowerCase() === 'k') {
      event.preventDefault();
      show('palette');
      return;
    }
    const element = target as HTMLElement;
    if (ctrlKey || metaKey || altKey || element.closest('dialog') !== null) return;
    if (element.matches('input, textarea, select')) {
      if (key === 'Escape') element.blur();
      return;
    }
    const isRow = element.matches('[data-row]');
    if (key === '/') document.querySelector<HTMLInputElement>('[data-filter]')?.focus();
    else if (key === 'j' || (isRow && key === 'ArrowDown')) focusRow(1);
    else if (key === 'k' || (isRow && key === 'ArrowUp')) focusRow(-1);
    else if (key === '?') show('keys');
    else if (key === 'Escape') {
      if (!press('[data-close]')) return;
    } else if (key === ' ' && !element.matches('button, summary')) {
      if (!press('[data-pause]')) return;
    } else return;
    event.preventDefault();
  });
};
