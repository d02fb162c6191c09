package shop;

import jakarta.persistence.Entity;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.Id;
import java.sql.DriverManager;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;

/** Stores a row with Hibernate, and reads it through JDBC_DATABASE_URL. */
@SpringBootApplication
public class Shop {
    @Entity(name = "Note")
    public static class Note {
        @Id public long id = 1;
        public String body = "Zo\u00eb \uD83D\uDE00";
    }

    public static void main(String[] arguments) throws Exception {
        try (var context = SpringApplication.run(Shop.class);
                var plain = DriverManager.getConnection(System.getenv("JDBC_DATABASE_URL"))) {
            var manager = context.getBean(EntityManagerFactory.class).createEntityManager();
            manager.getTransaction().begin();
            manager.persist(new Note());
            manager.getTransaction().commit();
            var rows = plain.createStatement().executeQuery("select body from note");
            rows.next();
            System.out.println("intact: " + rows.getString(1).equals(new Note().body));
        }
    }
}
