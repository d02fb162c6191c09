"""Task arrays: their indexes, their elements and the outcomes of the elements."""
