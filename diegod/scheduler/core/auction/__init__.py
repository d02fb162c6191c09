"""The auction: chooses a cell for each pending task and instance.

The package uses these words:

- The cell table (`cell_table`) has one row for each present cell. An integer `row` is a cell's
  position in that table, and a column holds one property of all cells.
- To book a workload is to reserve its resources in the cell table.
- The siblings of an instance are the other instances of its LRP.
- A work item is a task or an instance that waits for placement.
"""
