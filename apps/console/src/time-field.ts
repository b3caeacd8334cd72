const TYPED = /^(\d{4}-\d\d-\d\d)?(?:(?:^|[ T])(\d\d:\d\d(?::\d\d(?:\.\d+)?)?))?$/;

/** Converts a typed time to ISO 8601; the day defaults to today. Text that has a zone, or is no time, is only trimmed. */
export const timeOf = (text: string, shown: { readonly inUtc: boolean; readonly today: string }): string => {
  const typed = text.trim();
  const match = typed === '' ? null : TYPED.exec(typed);
  if (match === null) return typed;
  const [, day = shown.today, time = '00:00'] = match;
  const date = new Date(`${day}T${time}${shown.inUtc ? 'Z' : ''}`);
  return Number.isNaN(date.getTime()) ? typed : date.toISOString();
};
