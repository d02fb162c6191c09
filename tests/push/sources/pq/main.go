package main

import (
	"database/sql"
	"fmt"
	"log"
	"net/http"
	"os"

	_ "github.com/lib/pq"
)

func main() {
	db, err := sql.Open("postgres", os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	var hasTLS bool
	if err := db.QueryRow("select ssl from pg_stat_ssl where pid = pg_backend_pid()").Scan(&hasTLS); err != nil {
		log.Fatal(err)
	}
	http.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, hasTLS) })
	log.Fatal(http.ListenAndServe(":"+os.Getenv("PORT"), nil))
}
