// Helpers for lists. They use Map, because any string, even `__proto__`, can be a name.

/**
 * @template T, K
 * @param {Iterable<T>} items
 * @param {(item: T) => K} keyOf
 * @returns {Map<K, T[]>}
 */
export function groupBy(items, keyOf) {
  /** @type {Map<K, T[]>} */
  const groups = new Map();
  for (const item of items) {
    const key = keyOf(item);
    const group = groups.get(key);
    if (group) group.push(item);
    else groups.set(key, [item]);
  }
  return groups;
}

/**
 * @template T
 * @param {T[]} items
 */
export function unique(items) {
  return [...new Set(items)];
}

/** @param {number[]} values */
export function median(values) {
  return [...values].sort((a, b) => a - b).at((values.length - 1) >> 1);
}

/**
 * Returns a predicate: whether every word of the query occurs in one of the texts, ignoring case.
 * @param {string} query
 */
export function matcher(query) {
  const words = query.toLowerCase().split(/\s+/).filter(Boolean);
  return (/** @type {() => (string | null | undefined)[]} */ texts) => {
    if (words.length === 0) return true;
    const text = texts().join("\n").toLowerCase();
    return words.every((word) => text.includes(word));
  };
}
