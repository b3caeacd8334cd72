import { computed, effect, signal } from '@preact/signals';

export const THEMES = ['auto', 'light', 'dark'] as const;
export const theme = signal<(typeof THEMES)[number]>(
  THEMES.find((each) => each === localStorage.getItem('theme')) ?? 'auto',
);

const darkSystem = matchMedia('(prefers-color-scheme: dark)');
const systemIsDark = signal(darkSystem.matches);
darkSystem.addEventListener('change', ({ matches }) => (systemIsDark.value = matches));

/** Whether the effective theme is dark. Styles follow it by themselves; canvases must be drawn again. */
export const isDark = computed(() => (theme.value === 'auto' ? systemIsDark.value : theme.value === 'dark'));

effect(() => {
  document.documentElement.dataset['theme'] = theme.value;
});
