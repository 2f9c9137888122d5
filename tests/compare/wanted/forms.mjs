/** The wanted differences in patches, forms and their conflicts. wanted.mjs describes an entry. */
export const FORMS = [];
