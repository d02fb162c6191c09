package storefront;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

@SpringBootApplication
@RestController
public class Shop {
    private final JdbcTemplate database;

    Shop(JdbcTemplate database) {
        this.database = database;
    }

    @GetMapping("/")
    String index() {
        return "version-1";
    }

    @GetMapping("/note")
    Integer note() {
        return database.queryForObject("insert into notes default values returning id", Integer.class);
    }

    @GetMapping("/heap-mb")
    long heapMb() {
        return Runtime.getRuntime().maxMemory() >> 20;
    }

    public static void main(String[] arguments) {
        SpringApplication.run(Shop.class, arguments);
    }
}
