// `serverv2 rules new` writes that file in place of this one.
export type * from '../../rules/rules.d.ts'
