"""Takes a project's restore points, and makes its files from them again."""
