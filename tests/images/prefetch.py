"""Downloads the packages of the images in the suite `programs`, whose tests have no network."""

from tests.images import debian, nginx, redis
from tests.repo.tree import ROOT

if __name__ == "__main__":
    cache = ROOT / ".cache/packages"
    if not debian.lacking(cache):
        debian.fill_cache((*nginx.PACKAGES, *redis.PACKAGES), cache)
