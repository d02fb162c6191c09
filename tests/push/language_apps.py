"""Apps with a real framework in Go, Java, Ruby, PHP and Rust."""

import shutil

from tests.push.cluster import PushCluster
from tests.push.generated_apps import GeneratedApp, append_text, replace_text
from tests.push.image_parts import INDEX_URL
from tests.push.language_packages import add_gems, locked_source

_GEMFILE = f"""source "{INDEX_URL}/gems"
ruby "~> 3.1.0"
gem "rails", "~> 6.1"
gem "pg"
gem "puma"
group(:development) {{ gem "sinatra" }}
"""
_RAILS_ROUTES = """Rails.application.routes.draw do
  root "pages#index"
  get "note", to: "pages#note"
end
"""
_RAILS_CONTROLLER = """class PagesController < ApplicationController
  def index = render(html: "version-1", layout: true)
  def note = render(json: Note.create!.id)
end
"""
#: The layout that Rails 8 generates.
_RAILS_DATABASES = """production:
  primary: &primary
    adapter: postgresql
    database: shop_production
    username: shop
    password: <%= ENV["SHOP_DATABASE_PASSWORD"] %>
"""
_RAILS_SECONDARY = """  {0}:
    <<: *primary
    database: shop_production_{0}
    migrations_paths: db/{0}_migrate
"""


def gin(cluster: PushCluster) -> GeneratedApp:
    cluster.add_images("golang:1.26", "debian:stable-slim")
    return _copy(cluster, "gin", "cmd/server/main.go")


def lib_pq(cluster: PushCluster) -> GeneratedApp:
    cluster.add_images("golang:1.26", "debian:stable-slim")
    return _copy(cluster, "pq", "main.go")


def axum(cluster: PushCluster) -> GeneratedApp:
    cluster.add_images("rust:1", "debian:stable-slim")
    return _copy(cluster, "axum", "greeting/src/lib.rs")


def spring(cluster: PushCluster) -> GeneratedApp:
    cluster.add_images("maven:3-eclipse-temurin-21", "eclipse-temurin:21-jre")
    return _copy(cluster, "spring", "src/main/java/storefront/Shop.java")


def gradle(cluster: PushCluster) -> GeneratedApp:
    cluster.add_images("eclipse-temurin:21-jdk", "eclipse-temurin:21-jre")
    return _copy(cluster, "gradle", "src/main/java/storefront/Shop.java")


def laravel(cluster: PushCluster) -> GeneratedApp:
    cluster.add_images("php:8.2-apache", "composer:2", "node:24-slim")
    app = _copy(cluster, "laravel", "resources/views/index.blade.php")
    cluster.develop(
        "laravel", "composer:2", "php /usr/bin/composer update --no-install --ignore-platform-reqs"
    )
    return app


def rails(cluster: PushCluster, adapter: str = "postgresql") -> GeneratedApp:
    """Generate an app with Rails. Debian lacks some gems of the default Gemfile."""
    cluster.add_images("ruby:3.1")
    add_gems()
    cluster.write(
        "rails", {"Gemfile": _GEMFILE.replace("pg", adapter) if adapter == "mysql2" else _GEMFILE}
    )
    directory = cluster.develop(
        "rails",
        "ruby:3.1",
        "bundle install; bundle exec rails new /tmp/shop --minimal"
        f" --database {adapter.removesuffix('2')}"
        " --skip-gemfile --skip-bundle --skip-git --skip-listen; cp -a /tmp/shop/. .;"
        "bin/rails generate model Note title:text; rm .ruby-version config/master.key",
    )
    page = "app/controllers/pages_controller.rb"
    cluster.write("rails", {"config/routes.rb": _RAILS_ROUTES, page: _RAILS_CONTROLLER})
    cluster.write("rails", {"config/database.yml": _RAILS_DATABASES.replace("postgresql", adapter)})
    for name in ("cache", "queue", "cable"):
        append_text(directory / "config/database.yml", _RAILS_SECONDARY.format(name))
        schema = f"ActiveRecord::Schema.define(version: 1) {{ create_table :solid_{name} }}\n"
        cluster.write("rails", {f"db/{name}_schema.rb": schema})
    replace_text(
        directory / "app/assets/stylesheets/application.css", "*/", "*/ body { margin: 0 }"
    )
    return GeneratedApp("rails", directory / page)


def _copy(cluster: PushCluster, name: str, page: str) -> GeneratedApp:
    shutil.copytree(locked_source(name), cluster.sources / name)
    return GeneratedApp(name, cluster.sources / name / page)
