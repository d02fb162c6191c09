"""The builder of static sites, which nginx serves."""
