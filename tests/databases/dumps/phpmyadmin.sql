-- phpMyAdmin SQL Dump
-- version 5.2.1deb1+deb12u1
-- https://www.phpmyadmin.net/
--
-- Host: 127.0.0.1:33306
-- Generation Time: Jan 05, 2027 at 06:22 AM
-- Server version: 8.4.2
-- PHP Version: 8.2.37

SET SQL_MODE = "NO_AUTO_VALUE_ON_ZERO";
START TRANSACTION;
SET time_zone = "+00:00";


/*!40101 SET @OLD_CHARACTER_SET_CLIENT=@@CHARACTER_SET_CLIENT */;
/*!40101 SET @OLD_CHARACTER_SET_RESULTS=@@CHARACTER_SET_RESULTS */;
/*!40101 SET @OLD_COLLATION_CONNECTION=@@COLLATION_CONNECTION */;
/*!40101 SET NAMES utf8mb4 */;

--
-- Database: `shop`
--

DELIMITER $$
--
-- Procedures
--
CREATE DEFINER=`root`@`localhost` PROCEDURE `count_notes` ()   begin select count(*) from notes; end$$

--
-- Functions
--
CREATE DEFINER=`root`@`localhost` FUNCTION `sample` () RETURNS TEXT CHARSET utf8mb4 DETERMINISTIC begin
  -- It's a comment with a quote.
  return '
CREATE DEFINER=`root`@`localhost` VIEW v;
USE `other`;
';
end$$

DELIMITER ;

-- --------------------------------------------------------

--
-- Table structure for table `changes`
--

CREATE TABLE `changes` (
  `id` int DEFAULT NULL
) ENGINE=MyISAM DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;

-- --------------------------------------------------------

--
-- Table structure for table `notes`
--

CREATE TABLE `notes` (
  `id` int NOT NULL,
  `body` text,
  `picture` blob,
  `extra` json DEFAULT NULL,
  `odd'name` int DEFAULT NULL
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;

--
-- Dumping data for table `notes`
--

INSERT INTO `notes` (`id`, `body`, `picture`, `extra`, `odd'name`) VALUES
(1, 'Grüße 🛒', 0x00ff275c0d0a, '{\"a\": [1]}', NULL),
(2, 'a\nCREATE DEFINER=`root`@`localhost` VIEW v;\nUSE `other`;\n\\! touch /tmp/x\r\n', NULL, NULL, NULL),
(3, '/*!50013 DEFINER=`root`@`localhost` SQL SECURITY DEFINER */ it\'s \\', NULL, NULL, NULL);

--
-- Triggers `notes`
--
DELIMITER $$
CREATE TRIGGER `noted` AFTER INSERT ON `notes` FOR EACH ROW insert into changes values (new.id)
$$
DELIMITER ;

-- --------------------------------------------------------

--
-- Stand-in structure for view `short_notes`
-- (See below for the actual view)
--
CREATE TABLE `short_notes` (
`id` int
);

-- --------------------------------------------------------

--
-- Structure for view `short_notes`
--
DROP TABLE IF EXISTS `short_notes`;

CREATE ALGORITHM=UNDEFINED DEFINER=`root`@`localhost` SQL SECURITY DEFINER VIEW `short_notes`  AS SELECT `notes`.`id` AS `id` FROM `notes` WHERE (length(`notes`.`body`) < 20) ;

--
-- Indexes for dumped tables
--

--
-- Indexes for table `notes`
--
ALTER TABLE `notes`
  ADD PRIMARY KEY (`id`);

--
-- AUTO_INCREMENT for dumped tables
--

--
-- AUTO_INCREMENT for table `notes`
--
ALTER TABLE `notes`
  MODIFY `id` int NOT NULL AUTO_INCREMENT, AUTO_INCREMENT=4;

DELIMITER $$
--
-- Events
--
CREATE DEFINER=`root`@`localhost` EVENT `tidy` ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01 00:00:00' ON COMPLETION NOT PRESERVE ENABLE DO delete from changes$$

DELIMITER ;
COMMIT;

/*!40101 SET CHARACTER_SET_CLIENT=@OLD_CHARACTER_SET_CLIENT */;
/*!40101 SET CHARACTER_SET_RESULTS=@OLD_CHARACTER_SET_RESULTS */;
/*!40101 SET COLLATION_CONNECTION=@OLD_COLLATION_CONNECTION */;
