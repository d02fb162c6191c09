version-1 {{ $sum }} {{ config("app.env") }}
