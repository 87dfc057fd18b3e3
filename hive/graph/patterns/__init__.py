"""Pattern queries: joins of triple patterns such as `?svc depends_on+ ?pkg`.

`syntax` parses a pattern, `conditions` a `where`, and `plan` checks the whole request. `evaluator`
joins the patterns into a table of `values`, `answer` counts and sorts its rows, and `pages` returns
them with their `proofs`. Links are read through `reader`, `ends` and `edges`, and `chains` follows
a repeated relation.

Every choice depends only on the links in scope, and every collection has an order that follows
from them. So two nodes with the same readable links give the same rows, proofs and refusals.
"""
