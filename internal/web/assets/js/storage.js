// The browser's storage throws if it is full, or if the user blocks site data. Values then stay in
// memory until the page is reloaded.

function storage(name) {
  const unsaved = new Map();
  return {
    /** get returns a string, or null. */
    get(key) {
      if (unsaved.has(key)) return unsaved.get(key);
      try {
        return window[name].getItem(key);
      } catch {
        return null;
      }
    },
    /** set stores a string. Null removes the key. */
    set(key, value) {
      try {
        if (value === null) window[name].removeItem(key);
        else window[name].setItem(key, value);
        unsaved.delete(key);
      } catch {
        unsaved.set(key, value);
      }
    },
  };
}

export const local = storage("localStorage");
export const session = storage("sessionStorage");
